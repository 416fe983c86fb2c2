//! The settings of glibc that our binaries change at their start. glibc offers them only as C functions.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[allow(unsafe_code, reason = "calls a C function")]
mod malloc;
#[cfg(all(target_os = "linux", target_env = "gnu", target_feature = "crt-static"))]
#[allow(unsafe_code, reason = "calls a C function")]
mod nss;

/// Makes glibc ignore `/etc/nsswitch.conf`. Host names then come from `/etc/hosts` and DNS, and users and everything
/// else from the files in `/etc`. Does nothing unless glibc is linked statically.
///
/// Call it first in `main`, before anything can look up a name.
pub fn disable_nss_modules() {
    #[cfg(all(target_os = "linux", target_env = "gnu", target_feature = "crt-static"))]
    nss::use_builtin_sources();
}

/// Makes the allocator use one heap for all threads, and return freed memory to the system. This overrides the
/// `MALLOC_*` variables. Does nothing without glibc.
///
/// Call it before the first thread is started.
pub fn keep_heap_small() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    malloc::keep_heap_small();
}
