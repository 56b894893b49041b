package bulk

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/timeutil"
)

// minOverloadPause stands in for the Retry-After that a line of a batch lacks.
const minOverloadPause = time.Second

// overloadRetrier repeats the requests of one job that an overloaded cluster refuses. The zero
// value is ready, and is safe for concurrent use.
type overloadRetrier struct {
	served atomic.Int64 // the number of successful attempts
}

// run repeats attempt while it is refused, and returns its last error. One worker can lose to the
// others for any length of time, so run gives up only if none has been served for retryFor.
func (r *overloadRetrier) run(ctx context.Context, retryFor time.Duration, attempt func() error) error {
	err := attempt()
	served := r.served.Load()
	stalledSince := time.Now()

	for errors.Is(err, client.ErrOverloaded) && time.Since(stalledSince) < retryFor {
		pause := min(retryAfter(err), retryFor)
		if err := timeutil.Sleep(ctx, pause+rand.N(pause)); err != nil {
			return err
		}

		err = attempt()
		if now := r.served.Load(); now > served {
			served = now
			stalledSince = time.Now()
		}
	}

	if err == nil {
		r.served.Add(1)
	}
	return err
}
