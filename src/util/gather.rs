//! Collects into ordered maps and sets. Their `collect` compiles a sort of its own at each use.

pub(crate) trait Gather: Iterator + Sized {
    /// The same result as `collect`.
    fn gather<C: Default + Extend<Self::Item>>(self) -> C {
        let mut all = C::default();
        all.extend(self);
        all
    }
}

impl<I: Iterator> Gather for I {}
