package datacmd

import "syscall"

// childAttributes gives a child its own process group, and makes the kernel kill the child if this process is killed.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
