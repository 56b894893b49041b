package storage

import "golang.org/x/sys/unix"

// blockBytes returns the unit of the block counts in st. Bsize is the preferred I/O size, which is
// 1 MiB on virtiofs. It is the unit only on older file systems that leave Frsize zero.
func blockBytes(st *unix.Statfs_t) int64 {
	if st.Frsize > 0 {
		return int64(st.Frsize)
	}
	return int64(st.Bsize)
}
