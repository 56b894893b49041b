package check

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/timeutil"
)

// refusalPause is the shortest pause after a refusal. It is below the node's Retry-After, because a
// run has thousands of final reads, and only finalReadConcurrency of them wait at a time.
const refusalPause = 100 * time.Millisecond

// retryWhileOverloaded repeats a request that the run cannot do without, for up to Config.Settle.
// It returns the last error of send, or the error of ctx.
func (r *Run) retryWhileOverloaded(ctx context.Context, send func() error) error {
	deadline := time.Now().Add(r.cfg.Settle)
	for pause := refusalPause; ; pause = min(2*pause, time.Second) {
		err := send()
		if !errors.Is(err, client.ErrOverloaded) {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("the node stayed overloaded for %v, so reduce its load or raise --settle: %w", r.cfg.Settle, err)
		}

		if err := timeutil.Sleep(ctx, pause+rand.N(pause)); err != nil {
			return err
		}
	}
}
