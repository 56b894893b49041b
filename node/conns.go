package node

import "syscall"

// maxClientConns is the upper limit on the number of client connections.
const maxClientConns = 10_000

// connLimitFromRlimit returns the number of client connections that the process's limit on open
// files allows.
func connLimitFromRlimit() int {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return maxClientConns
	}
	return connLimitForFiles(files.Cur)
}

// connLimitForFiles returns the number of client connections for a limit of open files. Clients get
// half of the files, which leaves the rest for the store and for peers.
func connLimitForFiles(files uint64) int { return int(max(1, min(maxClientConns, files/2))) }
