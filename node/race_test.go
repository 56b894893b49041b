//go:build race

package node

import "runtime"

// Go 1.26's race detector has one state for all timers of a bubble, and crashes when two processors run such timers at once.
// With one processor it still finds accesses that nothing orders, and takes less time.
func init() { runtime.GOMAXPROCS(1) }
