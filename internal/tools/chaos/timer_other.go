//go:build !linux

package chaos

import "context"

// newPreciseTimer returns a runtimeTimer, because only Linux has timerfd.
func newPreciseTimer(ctx context.Context) timer { return runtimeTimer{ctx} }
