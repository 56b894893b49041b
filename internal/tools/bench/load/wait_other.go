//go:build !linux

package load

import (
	"context"
	"time"
)

func kernelWaiter(context.Context) (wait func(time.Duration) bool, release func()) { return nil, nil }
