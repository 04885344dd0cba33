//! Values shared with all rooms, such as a database. Holds one value per type.

use std::{
    any::{Any, TypeId},
    collections::HashMap,
    fmt,
    sync::Arc,
};

use parking_lot::RwLock;

#[derive(Default)]
pub(crate) struct SharedValues(RwLock<HashMap<TypeId, Arc<dyn Any + Send + Sync>>>);

impl SharedValues {
    /// Stores `value`, replacing any earlier value of the same type.
    pub(crate) fn insert<T: Send + Sync + 'static>(&self, value: T) {
        self.0.write().insert(TypeId::of::<T>(), Arc::new(value));
    }

    /// Returns the value for the game's code, and panics if there is none.
    pub(crate) fn required<T: Send + Sync + 'static>(&self) -> Arc<T> {
        let name = std::any::type_name::<T>();
        self.value().unwrap_or_else(|| {
            panic!("nothing of type {name} is shared: call `share` before the start, or on `TestRoom::builder()`")
        })
    }

    pub(crate) fn value<T: Send + Sync + 'static>(&self) -> Option<Arc<T>> {
        Arc::clone(self.0.read().get(&TypeId::of::<T>())?).downcast().ok()
    }
}

impl fmt::Debug for SharedValues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedValues").field("count", &self.0.read().len()).finish()
    }
}
