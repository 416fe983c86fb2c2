//! Keeps a statically linked glibc from loading the machine's NSS modules.
//!
//! Only the sources `files` and `dns` are built into glibc. For any other source in `/etc/nsswitch.conf`, such as
//! `mdns4_minimal`, `myhostname` or `sss`, a static binary loads a module together with the machine's own glibc. It
//! crashes if that is not the version that it was linked with.
//!
//! A static glibc also loads libraries for `iconv`, for a locale's character set and for `AI_IDN`. Our binaries use
//! none of these.

use std::ffi::{CStr, c_char, c_int};

/// Every database of nsswitch.conf(5), so that it does not matter which ones a dependency uses.
const SOURCES: [(&CStr, &CStr); 14] = [
    (c"aliases", c"files"),
    (c"ethers", c"files"),
    (c"group", c"files"),
    (c"gshadow", c"files"),
    (c"hosts", c"files dns"),
    (c"initgroups", c"files"),
    (c"netgroup", c"files"),
    (c"networks", c"files"),
    (c"passwd", c"files"),
    (c"protocols", c"files"),
    (c"publickey", c"files"),
    (c"rpc", c"files"),
    (c"services", c"files"),
    (c"shadow", c"files"),
];

unsafe extern "C" {
    /// Declared in `<nss.h>`. Unless memory runs out, it fails only for a database that this glibc does not have,
    /// for which nothing can be loaded either.
    fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
}

pub(super) fn use_builtin_sources() {
    for (database, sources) in SOURCES {
        // SAFETY: both strings are static and end with a NUL, and glibc only reads them.
        unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) };
    }
}
