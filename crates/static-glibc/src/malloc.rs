//! Tunes glibc's allocator; see mallopt(3).

use std::ffi::c_int;

const M_TRIM_THRESHOLD: c_int = -1;
const M_MMAP_THRESHOLD: c_int = -3;
const M_ARENA_MAX: c_int = -8;

const SETTINGS: [(c_int, c_int); 3] = [
    // A backup passes its buffers between threads, and each further arena keeps 2 to 3 MiB of freed ones.
    (M_ARENA_MAX, 1),
    // By default this threshold rises with every large buffer that is freed, and later ones stay in the heap.
    (M_MMAP_THRESHOLD, 128 << 10),
    // With less, the heap shrinks and grows again with each burst of data from etcd.
    (M_TRIM_THRESHOLD, 1 << 20),
];

unsafe extern "C" {
    /// Declared in `<malloc.h>`. If it fails, the allocator keeps its setting.
    safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
}

pub(super) fn keep_heap_small() {
    for (parameter, value) in SETTINGS {
        mallopt(parameter, value);
    }
}
