//go:build !linux

package timeutil

import (
	"context"
	"time"
)

// kernelWaiter returns nil functions, because only Linux has timerfd. A Sleeper then uses the
// runtime's timers.
func kernelWaiter(context.Context) (wait func(time.Duration) bool, release func()) { return nil, nil }
