package storage

import "golang.org/x/sys/unix"

// freeBytes returns how many bytes an unprivileged process can still write to the file system of
// dir.
func freeBytes(dir string) (int64, error) {
	var st unix.Statfs_t
	err := unix.Statfs(dir, &st)
	for err == unix.EINTR { // Calls to network and FUSE file systems can be interrupted.
		err = unix.Statfs(dir, &st)
	}
	if err != nil {
		return 0, err
	}
	return int64(st.Bavail) * blockBytes(&st), nil
}
