//! A `collect` for B-tree maps and sets that compiles to less code: the standard one instantiates a sort per use.

pub(crate) trait Gather: Iterator + Sized {
    /// Like `collect`, but implemented with `Extend`.
    fn gather<C: Default + Extend<Self::Item>>(self) -> C {
        let mut all = C::default();
        all.extend(self);
        all
    }
}

impl<I: Iterator> Gather for I {}
