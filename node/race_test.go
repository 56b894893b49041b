//go:build race

package node

import "runtime"

// Go 1.26's race detector shares one state among all timers of a bubble, and crashes when two
// processors run such timers at once. With one processor it still finds unsynchronized accesses,
// and runs faster.
func init() { runtime.GOMAXPROCS(1) }
