//! Counts an engine's memory, so that a leak is stopped before an allocation fails. QuickJS can crash after one.
//!
//! | above | what happens |
//! |---|---|
//! | the limit, after a hook | garbage is collected, and the room fails if that does not help |
//! | twice the limit | the running hook is interrupted |
//! | four times | large blocks are refused |
//! | eight times | all blocks are refused |
//!
//! A restore has a higher limit, since it holds the parsed state, its notes and the new objects at once.
#![expect(unsafe_code, reason = "rquickjs takes an allocator only through an unsafe trait")]

use std::{
    ptr::null_mut,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
};

use rquickjs::{
    Runtime,
    allocator::{Allocator, RustAllocator},
};

use super::limits::MEMORY_BYTES_MAX;

/// QuickJS takes its small objects from pages of this size.
const PAGE_BYTES: usize = 4096;
const RESTORE_BYTES_MAX: usize = 3 * MEMORY_BYTES_MAX;
/// A restored state can be larger than the saved one was, which may have shared its strings.
const RESTORED_BYTES_MAX: usize = 2 * MEMORY_BYTES_MAX;
/// A room just below its limit may make this much garbage between two collections.
const GARBAGE_BYTES_MIN: usize = MEMORY_BYTES_MAX / 4;

/// The memory of one engine. Only the thread that holds its runtime writes to this.
#[derive(Debug, Default)]
pub(super) struct Memory {
    bytes: AtomicUsize,
    after_collection: AtomicUsize,
    /// What the limit has above [`MEMORY_BYTES_MAX`].
    extra: AtomicUsize,
    /// Stays set, since an interrupted hook frees its locals.
    must_stop: AtomicBool,
}

/// The allocator that counts into a [`Memory`].
pub(super) struct Counting(pub(super) Arc<Memory>);

impl Memory {
    pub(super) fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    pub(super) fn must_stop(&self) -> bool {
        self.must_stop.load(Relaxed)
    }

    /// Whether the engine has exceeded its limit. Collects garbage if that may help, so call it between hooks.
    pub(super) fn is_used_up(&self, runtime: &Runtime) -> bool {
        let collect_at = self.limit().max(self.after_collection.load(Relaxed) + GARBAGE_BYTES_MIN);
        if self.must_stop() || self.bytes() <= collect_at {
            return self.must_stop();
        }
        self.collect(runtime) > self.limit()
    }

    pub(super) fn begin_restore(&self) {
        self.extra.store(RESTORE_BYTES_MAX - MEMORY_BYTES_MAX, Relaxed);
    }

    /// Lowers the limit to the usual one, or to what the restored state needs. Returns whether that state fits.
    pub(super) fn end_restore(&self, runtime: &Runtime) -> bool {
        let live = if self.bytes() > MEMORY_BYTES_MAX / 2 { self.collect(runtime) } else { 0 };
        self.extra.store((live + live / 8).min(RESTORED_BYTES_MAX).saturating_sub(MEMORY_BYTES_MAX), Relaxed);
        live <= self.limit()
    }

    fn limit(&self) -> usize {
        MEMORY_BYTES_MAX + self.extra.load(Relaxed)
    }

    /// Returns the bytes that are in use.
    fn collect(&self, runtime: &Runtime) -> usize {
        runtime.run_gc();
        self.after_collection.store(self.bytes(), Relaxed);
        // Our count includes the gaps in pages, so the engine's own count decides.
        let live = usize::try_from(runtime.memory_usage().malloc_size).unwrap_or(usize::MAX);
        // The engine lowers its threshold only after a collection that it has started itself.
        runtime.set_gc_threshold(live.saturating_add(live / 2));
        live
    }
}

impl Counting {
    /// Replaces a block of `old` bytes with one of `new` bytes, which `allocate` takes from [`RustAllocator`].
    fn grant(&self, old: usize, new: usize, allocate: impl FnOnce() -> *mut u8) -> *mut u8 {
        let memory = &*self.0;
        let others = memory.bytes() - old;
        let wanted = others.saturating_add(new);
        if new > old && wanted > 2 * memory.limit() {
            memory.must_stop.store(true, Relaxed);
            if wanted > memory.limit() * if new > PAGE_BYTES { 4 } else { 8 } {
                return null_mut();
            }
        }
        let block = allocate();
        if !block.is_null() {
            // SAFETY: the block is a live one of `RustAllocator`.
            memory.bytes.store(others + unsafe { RustAllocator::usable_size(block) }, Relaxed);
        }
        block
    }
}

// SAFETY: each block comes from `RustAllocator` and goes back to it unchanged. A refusal leaves the old block valid.
unsafe impl Allocator for Counting {
    fn alloc(&mut self, size: usize) -> *mut u8 {
        self.grant(0, size, || RustAllocator.alloc(size))
    }

    fn calloc(&mut self, count: usize, size: usize) -> *mut u8 {
        self.grant(0, count.saturating_mul(size), || RustAllocator.calloc(count, size))
    }

    unsafe fn realloc(&mut self, block: *mut u8, size: usize) -> *mut u8 {
        if block.is_null() {
            return self.alloc(size);
        }
        // SAFETY: the caller passes a live block of this allocator.
        unsafe { self.grant(Self::usable_size(block), size, || RustAllocator.realloc(block, size)) }
    }

    unsafe fn dealloc(&mut self, block: *mut u8) {
        // SAFETY: the caller passes a live block of this allocator, and does not use it again.
        unsafe {
            self.0.bytes.store(self.0.bytes() - Self::usable_size(block), Relaxed);
            RustAllocator.dealloc(block);
        }
    }

    unsafe fn usable_size(block: *mut u8) -> usize {
        // SAFETY: the caller passes a live block of this allocator.
        unsafe { RustAllocator::usable_size(block) }
    }
}
