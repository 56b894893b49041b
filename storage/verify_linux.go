package storage

import "syscall"

// openDirect is the open flag that makes reads bypass the page cache.
const openDirect = syscall.O_DIRECT
