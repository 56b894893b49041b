package load

import (
	"context"
	"time"

	"golang.org/x/time/rate"

	"cartwheel/internal/base/timeutil"
)

// maxBurst is the most requests that a [Pacer] admits at once: a write, and the read that follows it.
const maxBurst = 2

// Pacer limits the requests of several goroutines to one rate. It is safe for concurrent use.
type Pacer struct {
	limiter *rate.Limiter // nil without a limit
}

// NewPacer returns a pacer for the given number of requests per second. Zero means no limit.
func NewPacer(perSecond float64) Pacer {
	if perSecond == 0 {
		return Pacer{}
	}
	return Pacer{rate.NewLimiter(rate.Limit(perSecond), maxBurst)}
}

// Admit blocks until the caller may send one or two requests. It returns false if ctx is done.
func (p Pacer) Admit(ctx context.Context, requests int) bool {
	if p.limiter == nil || ctx.Err() != nil {
		return ctx.Err() == nil
	}
	return timeutil.Sleep(ctx, p.limiter.ReserveN(time.Now(), requests).Delay()) == nil
}
