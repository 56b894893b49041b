package bulk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
	"cartwheel/internal/tools/recordfile"
)

// outcome is the progress of a load in a form that tests can compare.
type outcome struct {
	Read, Stored, Failed int64
	Retrying             error
	Elapsed              time.Duration
}

// outcomeOf must be called inside a synctest bubble for Elapsed, which counts from the bubble's start.
func outcomeOf(l *Loader) outcome {
	p := l.Progress()
	elapsed := time.Since(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC))
	return outcome{p.Counts[RecordsRead], p.Counts[RecordsStored], p.Counts[RecordsFailed], p.Retrying, elapsed}
}

func numberedLines(first, count int) string {
	var lines strings.Builder
	for n := range count {
		fmt.Fprintf(&lines, `{"key":"k%d","value":"v"}`+"\n", first+n)
	}
	return lines.String()
}

// runLoader loads the given number of lines. Call it inside a synctest bubble, where backoff takes no real time.
func runLoader(t *testing.T, ctx context.Context, l *Loader, lines int) (outcome, error) {
	t.Helper()
	err := l.Run(ctx, newTestReader(t, strings.NewReader(numberedLines(0, lines))))
	return outcomeOf(l), err
}

func newTestReader(t *testing.T, in io.Reader) *recordfile.Reader {
	t.Helper()
	r, err := recordfile.NewReader(in, recordfile.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// fakeStore returns a storeFunc that calls store with the request id of each item to get the item's
// error.
func fakeStore(store func(id string) error) storeFunc {
	return func(_ context.Context, items []*loadItem) {
		for _, i := range items {
			i.err, i.isWritten = store(i.values[0].requestID), true
		}
	}
}

var errClusterDown = fmt.Errorf("%w: connection refused", client.ErrUnreachable)

// If the whole cluster is down, the load stops after RetryFor, instead of waiting that long for
// each record.
func TestLoaderStopsWhenClusterIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &Loader{Explain: error.Error, Clients: 4, RetryFor: time.Minute, store: fakeStore(func(string) error { return errClusterDown })}
		c, err := runLoader(t, t.Context(), l, 1000)
		if err == nil || !strings.Contains(err.Error(), "no record could be stored") || c.Stored != 0 || c.Failed > 2*4 || c.Elapsed > 2*time.Minute || c.Elapsed < 30*time.Second {
			t.Errorf("%+v, %v", c, err)
		}
	})
}

func TestLargeRecordsAreStoredOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &Loader{Explain: error.Error, Clients: 8, Batch: 100, store: fakeStore(func(string) error { time.Sleep(time.Second); return nil })}
		lines := strings.ReplaceAll(numberedLines(0, 3), `"v"`, `"`+strings.Repeat("v", 2*chunkBytes)+`"`)
		err := l.Run(t.Context(), newTestReader(t, strings.NewReader(lines)))
		if p := outcomeOf(l); err != nil || p.Stored != 3 || p.Elapsed != 3*time.Second {
			t.Errorf("%+v, %v", p, err)
		}
	})
}

// The progress reports a transient error for as long as it is being retried.
func TestLoaderReportsRetriedError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		l := &Loader{Explain: error.Error, Clients: 1, RetryFor: time.Minute, store: fakeStore(func(string) error {
			if time.Since(start) < 10*time.Second {
				return errClusterDown
			}
			return nil
		})}
		done := make(chan struct{})
		go func() {
			defer close(done)
			_, _ = runLoader(t, t.Context(), l, 1)
		}()
		time.Sleep(5 * time.Second)
		if c := outcomeOf(l); !errors.Is(c.Retrying, errClusterDown) {
			t.Errorf("meanwhile: %+v", c)
		}
		<-done
		if c := outcomeOf(l); c.Retrying != nil || c.Stored != 1 {
			t.Errorf("at the end: %+v", c)
		}
	})
}

// A record that exhausts its retries does not stop the load while other records are being stored.
func TestLoaderContinuesWhileRecordsAreStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		failingID := "" // the request id of the line that cannot be stored
		l := &Loader{Explain: error.Error, Clients: 2, RetryFor: 10 * time.Second, store: fakeStore(func(id string) error {
			time.Sleep(time.Second)
			mu.Lock()
			defer mu.Unlock()
			if failingID == "" {
				failingID = id
			}
			if id == failingID {
				return errClusterDown
			}
			return nil
		})}
		c, err := runLoader(t, t.Context(), l, 60)
		if err != nil || c.Stored != 59 || c.Failed != 1 {
			t.Errorf("%+v, %v", c, err)
		}
	})
}

// One worker keeps the node busy for six times RetryFor, and the other worker gets an error for that long.
func TestWorkersDoNotMakeEachOtherFail(t *testing.T) {
	for name, test := range map[string]struct {
		err        error
		mustFinish bool
	}{
		"no batch slot": {&client.QuorumError{RetryAfter: time.Second}, true},
		"rate limit":    {&client.StatusError{Status: 429, RetryAfter: time.Second}, true},
		"missed quorum": {&client.QuorumError{RetryAfter: time.Second, Requirement: "PW"}, false},

		"refused update": {&client.IndeterminateError{Err: client.ErrOverloaded}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var slot sync.Mutex
			l := &Loader{Explain: error.Error, Clients: 2, RetryFor: 10 * time.Second, store: fakeStore(func(string) error {
				if !slot.TryLock() {
					return test.err
				}
				defer slot.Unlock()
				time.Sleep(time.Second)
				return nil
			})}
			if p, err := runLoader(t, t.Context(), l, 60); err != nil || (p.Stored == 60) != test.mustFinish {
				t.Errorf("%s: %d records were stored and %d failed, with the error %v", name, p.Stored, p.Failed, err)
			}

			l = &Loader{Explain: error.Error, Clients: 2, RetryFor: 10 * time.Second, store: fakeStore(func(string) error { return test.err })}
			if _, err := runLoader(t, t.Context(), l, 60); err == nil {
				t.Errorf("%s: a load that can store nothing has not stopped", name)
			}
		})
	}
}

// One worker stores records all the time, so the other worker repeats its rounds of retries.
func TestLoaderHonorsRetryAfterBetweenRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slot sync.Mutex
		var refusals atomic.Int64
		l := &Loader{Explain: error.Error, Clients: 2, RetryFor: time.Second, store: fakeStore(func(string) error {
			if !slot.TryLock() {
				refusals.Add(1)
				time.Sleep(15001 * time.Microsecond) // The workers never wake up at the same time.
				return &client.StatusError{Status: 429, RetryAfter: time.Second}
			}
			defer slot.Unlock()
			time.Sleep(10 * time.Millisecond)
			return nil
		})}
		if p, err := runLoader(t, t.Context(), l, 300); err != nil || p.Stored != 300 || refusals.Load() > 3 {
			t.Errorf("%d records were stored and %d requests refused in %v, with the error %v", p.Stored, refusals.Load(), p.Elapsed, err)
		}
	})
}

func TestLoaderHonorsRetryAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tries := 0
		l := &Loader{Explain: error.Error, Clients: 1, RetryFor: time.Minute, store: fakeStore(func(string) error {
			if tries++; tries <= 3 {
				return &client.QuorumError{Message: "overloaded", RetryAfter: 4 * time.Second}
			}
			return nil
		})}
		if c, err := runLoader(t, t.Context(), l, 1); err != nil || c.Stored != 1 || c.Elapsed < 12*time.Second || c.Elapsed > 24*time.Second {
			t.Errorf("%+v, %v", c, err)
		}
	})
}

func TestLoaderWithoutRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tries := 0
		l := &Loader{Explain: error.Error, Clients: 1, store: fakeStore(func(string) error { tries++; return errClusterDown })}
		if c, err := runLoader(t, t.Context(), l, 5); err != nil || c.Failed != 5 || tries != 5 || c.Elapsed != 0 {
			t.Errorf("%d tries, %+v, %v", tries, c, err)
		}
	})
}

// A canceled load returns immediately. synctest would fail the test if a goroutine were left
// running.
func TestLoaderInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		l := &Loader{Explain: error.Error, Clients: 4, RetryFor: time.Hour, store: fakeStore(func(string) error { return errClusterDown })}
		c, err := runLoader(t, ctx, l, 1000)
		if !errors.Is(err, context.DeadlineExceeded) || c.Elapsed != 3*time.Second {
			t.Errorf("%+v, %v", c, err)
		}
	})
}

// To bound its memory, the loader reads only one chunk more than its workers hold.
func TestLoaderLimitsReadAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		l := &Loader{Explain: error.Error, Clients: 3, store: fakeStore(func(string) error { <-release; return nil })}
		done := make(chan struct{})
		go func() {
			defer close(done)
			_, _ = runLoader(t, t.Context(), l, 100)
		}()
		synctest.Wait()
		if c := outcomeOf(l); c.Read != 4 {
			t.Errorf("%d records were read for 3 workers", c.Read)
		}
		close(release)
		<-done
	})
}

// If the input blocks, the records read so far are stored without waiting for a full batch.
func TestLoaderStoresPartialBatchWhenInputBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, pipe := io.Pipe()
		var sizes []int
		store := fakeStore(func(string) error { return nil })
		l := &Loader{Explain: error.Error, Clients: 1, Batch: 100}
		l.store = func(ctx context.Context, items []*loadItem) {
			sizes = append(sizes, len(items))
			store(ctx, items)
		}
		done := make(chan error)
		go func() { done <- l.Run(t.Context(), newTestReader(t, in)) }()
		write := func(s string) {
			if _, err := io.WriteString(pipe, s); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Minute)
		}
		line := numberedLines(3, 1)
		write(numberedLines(0, 3) + line[:9])
		if got := outcomeOf(l); got.Stored != 3 {
			t.Errorf("%d lines are stored", got.Stored)
		}
		write(line[9:] + "\n\n" + numberedLines(4, 150))
		if err := pipe.Close(); err != nil {
			t.Error(err)
		}
		if err := <-done; err != nil || outcomeOf(l).Stored != 154 || !slices.Equal(sizes, []int{3, 100, 51}) {
			t.Errorf("%v, %+v, batches of %v", err, l.Progress(), sizes)
		}
	})
}

func TestLoadStopsIfItsFirstRecordsFailForOneReason(t *testing.T) {
	invalid := strings.Repeat(`{"key":"k"}`+"\n", 3*hopelessRecords)
	for name, c := range map[string]struct {
		input string
		err   error
		stops bool
	}{
		"invalid records":  {invalid, nil, true},
		"rejected records": {numberedLines(0, 3*hopelessRecords), client.ErrTooLarge, true},
		"one good record":  {numberedLines(0, 1) + invalid, nil, false},
		"two reasons":      {numberedLines(0, 1) + invalid, client.ErrTooLarge, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := &Loader{Explain: error.Error, Clients: 1, store: fakeStore(func(string) error { time.Sleep(time.Second); return c.err })}
			err := l.Run(t.Context(), newTestReader(t, strings.NewReader(c.input)))
			if p := outcomeOf(l); (err != nil) != c.stops || (p.Read < 2*hopelessRecords) != c.stops {
				t.Errorf("%s: %+v, %v", name, p, err)
			}
		})
	}
}
