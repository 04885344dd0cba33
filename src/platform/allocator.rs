//! The C library's allocator, which a game in Rust has by default.

/// Gives the pages that glibc's allocator keeps for later back to the system. Does nothing with other C libraries.
pub(crate) fn trim() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    {
        // SAFETY: this is its signature in <malloc.h>. It takes no pointer, and locks what it changes.
        #[expect(unsafe_code, reason = "neither the standard library nor rustix has this function")]
        unsafe extern "C" {
            safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
        }
        malloc_trim(0);
    }
}
