package sizebench

import "golang.org/x/sys/unix"

func dropCachedPages(fd int) error { return unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED) }
