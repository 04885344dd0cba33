//! A smaller replacement for `collect` into B-tree maps and sets. The standard version generates sorting code for every
//! use.

pub(crate) trait Gather: Iterator + Sized {
    /// Like `collect`, but implemented with `Extend`.
    fn gather<C: Default + Extend<Self::Item>>(self) -> C {
        let mut all = C::default();
        all.extend(self);
        all
    }
}

impl<I: Iterator> Gather for I {}
