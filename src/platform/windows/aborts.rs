//! On Windows, an abort runs no handler, so it looks like a kill.

pub(crate) enum AbortNotice {}

impl AbortNotice {
    pub(crate) fn register<T>(_target: T) -> Option<Self> {
        None
    }
}
