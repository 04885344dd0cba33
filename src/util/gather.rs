//! A replacement for `collect` that reduces code size. Collecting into a B-tree map or set generates sorting code at
//! every call site.

pub(crate) trait Gather: Iterator + Sized {
    /// Like `collect`, but implemented with `Extend`.
    fn gather<C: Default + Extend<Self::Item>>(self) -> C {
        let mut all = C::default();
        all.extend(self);
        all
    }
}

impl<I: Iterator> Gather for I {}
