package storage

import "syscall"

// openDirect makes reads of a file go to the disk, past the page cache.
const openDirect = syscall.O_DIRECT
