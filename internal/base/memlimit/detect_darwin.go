package memlimit

import "golang.org/x/sys/unix"

// Detect returns the memory that is available to this process.
func Detect() Machine {
	bytes, err := unix.SysctlUint64("hw.memsize")
	if err != nil {
		return Machine{}
	}
	return Machine{Physical: int64(bytes)}
}
