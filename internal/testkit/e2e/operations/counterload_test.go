package operations

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

// counterLoad is a group of clients whose requests must all succeed. In each step, a client writes
// a new key, reads its counter, and writes the counter's next value. A context from one node is
// therefore also sent to other nodes.
type counterLoad struct {
	client *client.Client
	stop   func()
	steps  [4]atomic.Int64 // the number of steps that each client has completed
	failed atomic.Int64

	// If allowRejectedContexts is set, a client whose context is rejected reads again instead of
	// failing.
	allowRejectedContexts atomic.Bool
	rejectedContexts      atomic.Int64
}

func startCounterLoad(t *testing.T, cfg client.Config) *counterLoad {
	t.Helper()
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	w := &counterLoad{client: c, stop: func() { cancel(); wg.Wait() }}
	for i := range w.steps {
		wg.Go(func() {
			for ; ctx.Err() == nil; e2e.Sleep(ctx, 10*time.Millisecond) {
				if err := w.runStep(context.WithoutCancel(ctx), i); err != nil {
					t.Errorf("client %d, step %d: %v", i, w.steps[i].Load(), err)
					w.failed.Add(1)
					return
				}
				w.steps[i].Add(1)
			}
		})
	}
	t.Cleanup(func() { w.stop(); c.Close() })
	return w
}

func counterLoadKey(writer int, name string) client.Key {
	return client.Key{Bucket: "counted" + strconv.Itoa(writer), Key: name}
}

func (w *counterLoad) runStep(ctx context.Context, writer int) error {
	step := int(w.steps[writer].Load())
	value, counter := client.Value{Body: []byte(strconv.Itoa(step))}, counterLoadKey(writer, "counter")
	if _, err := w.client.Put(ctx, counterLoadKey(writer, strconv.Itoa(step)), value, client.PutOptions{}); err != nil {
		return err
	}
	for {
		var opts client.PutOptions
		var err error
		if step > 0 {
			if opts.Context, err = w.readAndVerify(ctx, counter, step-1); err != nil {
				return err
			}
		}
		if _, err = w.client.Put(ctx, counter, value, opts); !errors.Is(err, client.ErrBadRequest) || !w.allowRejectedContexts.Load() {
			return err
		}
		w.rejectedContexts.Add(1)
	}
}

// readAndVerify reads a key and returns its context. It returns an error if the number is not among
// the key's values.
func (w *counterLoad) readAndVerify(ctx context.Context, key client.Key, number int) (string, error) {
	o, err := w.client.Get(ctx, key, client.GetOptions{})
	if err != nil {
		return "", err
	}
	for _, v := range o.Values {
		if string(v.Body) == strconv.Itoa(number) {
			return o.Context, nil
		}
	}
	return "", fmt.Errorf("%s has lost the value %d", key, number)
}

// awaitProgress waits until each client has completed 25 more steps.
func (w *counterLoad) awaitProgress(t *testing.T) {
	t.Helper()
	for i := range w.steps {
		want := w.steps[i].Load() + 25
		e2e.Eventually(t, e2e.ShortTimeout, "the clients make progress", func() error {
			if w.failed.Load() > 0 {
				t.FailNow()
			}
			if done := w.steps[i].Load(); done < want {
				return fmt.Errorf("client %d is at step %d of %d", i, done, want)
			}
			return nil
		})
	}
}

// stopAndVerify stops the clients, checks the key of every completed step, and returns a summary.
func (w *counterLoad) stopAndVerify(t *testing.T) string {
	t.Helper()
	w.stop()
	writes := 0
	for i := range w.steps {
		for step := range int(w.steps[i].Load()) {
			if _, err := w.readAndVerify(t.Context(), counterLoadKey(i, strconv.Itoa(step)), step); err != nil {
				t.Fatalf("an acknowledged write: %v", err)
			}
			writes += 2
		}
	}
	return fmt.Sprintf("%d writes, %d failed, none lost, %d contexts refused", writes, w.failed.Load(), w.rejectedContexts.Load())
}
