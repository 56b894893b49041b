package job

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
)

var (
	errPlain    = errors.New("plain")
	errQuorum   = &client.QuorumError{Requirement: "w"}
	errOverload = fmt.Errorf("%w: %w", new(client.QuorumError), client.ErrOverloaded)
	errLimited  = &client.StatusError{Status: 429, RetryAfter: 3 * time.Second}
)

// In each case, the attempts fail for a minute, and the limit is ten seconds.
func TestRetry(t *testing.T) {
	const retryFor, outage = 10 * time.Second, time.Minute

	for _, c := range []struct {
		name         string
		err          error
		othersServed bool
		want         error
		wantEnd      time.Duration // if want is not nil
		maxAttempts  int
	}{
		{"unknown error", errPlain, false, errPlain, 0, 1},
		{"denied", &client.StatusError{Status: 403}, false, client.ErrForbidden, 0, 1},
		{"permanent", Permanent(errQuorum), false, errQuorum, 0, 1},
		{"transient", Transient(errPlain), false, errPlain, retryFor, 12},
		{"quorum", errQuorum, false, errQuorum, retryFor, 12},
		{"quorum while others are served", errQuorum, true, errQuorum, retryFor, 12},
		{"overload", errOverload, false, errOverload, retryFor, 11},
		{"overload while others are served", errOverload, true, nil, 0, 61},
		{"rate limit", errLimited, false, errLimited, retryFor, 5},
		{"rate limit while others are served", errLimited, true, nil, 0, 21},
		{"advancing", Advanced(errQuorum), false, nil, 0, 1201},
		{"advancing but permanent", Advanced(errPlain), false, errPlain, 0, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var r Runner
				start := time.Now()

				var other sync.WaitGroup
				defer other.Wait()
				other.Go(func() {
					for c.othersServed && time.Since(start) < outage {
						if err := r.Retry(t.Context(), retryFor, func() error { return nil }); err != nil {
							t.Error(err)
						}
						time.Sleep(time.Second)
					}
				})

				attempts := 0
				err := r.Retry(t.Context(), retryFor, func() error {
					attempts++
					if reported := r.Progress().Retrying; (reported != nil) != (attempts > 1) {
						t.Errorf("attempt %d reports %v", attempts, reported)
					}
					if time.Since(start) >= outage {
						return nil
					}
					return c.err
				})

				_, isMarked := errors.AsType[markedError](err)
				endsInTime := c.want == nil || time.Since(start) == c.wantEnd
				if !errors.Is(err, c.want) || isMarked || !endsInTime || attempts > c.maxAttempts {
					t.Errorf("got %#v after %v and %d attempts", err, time.Since(start), attempts)
				}
				if reported := r.Progress().Retrying; reported != nil {
					t.Errorf("the progress still reports %v", reported)
				}
			})
		})
	}
}

func TestRetryEndsAtOnce(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()

	for retryFor, want := range map[time.Duration]error{0: errOverload, time.Hour: context.Canceled} {
		attempts := 0
		err := new(Runner).Retry(canceled, retryFor, func() error {
			attempts++
			return errOverload
		})
		if !errors.Is(err, want) || attempts != 1 {
			t.Errorf("with a limit of %v, got %v after %d attempts", retryFor, err, attempts)
		}
	}
}

func TestProgressIsACopy(t *testing.T) {
	var r Runner
	r.Add("stored", 2)
	before := r.Progress()
	r.Add("stored", 3)

	if before.Counts["stored"] != 2 || r.Progress().Counts["stored"] != 5 {
		t.Errorf("got %v and then %v", before, r.Progress())
	}
}
