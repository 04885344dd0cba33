//! Makes all randomness in this process deterministic.
//!
//! Hash maps, election timeouts, TLS and tokio's `select!` are all seeded through libc's `getrandom` or `syscall`. This
//! module overrides both symbols at link time. That requires `unsafe`, which the rest of the project avoids.

use std::{
    cell::Cell,
    ffi::{c_int, c_long, c_uint, c_void},
    sync::atomic::{AtomicU64, AtomicUsize, Ordering},
};

use rand::{SeedableRng, rngs::StdRng};

/// The seed of each thread's random stream.
static SEED: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// Number of random bytes that this thread has consumed.
    static TAKEN: Cell<u64> = const { Cell::new(0) };
}

/// Sets the seed for threads that have not yet consumed randomness.
pub(crate) fn seed(seed: u64) {
    SEED.store(seed, Ordering::SeqCst);
}

/// Returns an independent RNG for `purpose`, so that one component's draws do not affect the others.
pub(crate) fn dice(seed: u64, purpose: &str) -> StdRng {
    let purpose = purpose.bytes().fold(seed, |mixed, byte| mix(mixed ^ u64::from(byte)));
    StdRng::seed_from_u64(purpose)
}

/// Computes one step of the `SplitMix64` random number generator.
fn mix(state: u64) -> u64 {
    let state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let state = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let state = (state ^ (state >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    state ^ (state >> 31)
}

/// Fills `buffer` from this thread's random stream.
///
/// # Safety
/// `buffer` must be writable for `length` bytes.
unsafe fn fill(buffer: *mut u8, length: usize) {
    let seed = SEED.load(Ordering::Relaxed);
    for at in 0..length {
        let count = TAKEN.get();
        TAKEN.set(count + 1);
        let [byte, ..] = mix(seed ^ mix(count)).to_le_bytes();
        // SAFETY: `at < length`, and the caller guarantees `length` writable bytes.
        unsafe { buffer.add(at).write(byte) };
    }
}

/// Overrides libc's `getrandom`.
///
/// # Safety
/// `buffer` must be writable for `length` bytes.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, length: usize, _flags: c_uint) -> isize {
    // SAFETY: the caller guarantees that the buffer is writable.
    unsafe { fill(buffer.cast(), length) };
    length.cast_signed()
}

type Syscall = unsafe extern "C" fn(c_long, usize, usize, usize, usize, usize, usize) -> c_long;

/// Overrides libc's `syscall` to intercept `SYS_getrandom`. Forwards all other calls.
///
/// The original is variadic. On the Linux ABIs that Rust supports, up to six integers are passed the same way to
/// variadic and fixed functions, and the kernel ignores unused arguments.
///
/// # Safety
/// The requirements of libc's `syscall` apply.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: c_long,
    first: usize,
    second: usize,
    third: usize,
    fourth: usize,
    fifth: usize,
    sixth: usize,
) -> c_long {
    static ORIGINAL: AtomicUsize = AtomicUsize::new(0);
    if number == libc::SYS_getrandom {
        // SAFETY: the caller guarantees that the buffer is writable, as for `getrandom`.
        unsafe { fill(first as *mut u8, second) };
        return c_long::try_from(second).unwrap_or(c_long::MAX);
    }
    let mut original = ORIGINAL.load(Ordering::Relaxed);
    if original == 0 {
        // SAFETY: the symbol name is a NUL-terminated string.
        original = unsafe { libc::dlsym(libc::RTLD_NEXT, c"syscall".as_ptr()) } as usize;
        ORIGINAL.store(original, Ordering::Relaxed);
    }
    if original == 0 {
        // SAFETY: `_exit` only terminates the process.
        unsafe { libc::_exit(c_int::from(u8::MAX)) }
    }
    // SAFETY: the address is that of the C library's `syscall`, and the arguments are the caller's.
    unsafe {
        let original: Syscall = std::mem::transmute(original);
        original(number, first, second, third, fourth, fifth, sixth)
    }
}
