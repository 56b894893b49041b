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

// counting are clients for which no request may fail. In each step one writes a new key, reads its counter, and replaces
// that by the next number. So contexts pass between nodes, too.
type counting struct {
	client *client.Client
	stop   func()
	steps  [4]atomic.Int64 // done by each client
	failed atomic.Int64

	mayReread atomic.Bool // a refused context is no failure: the client reads again
	reread    atomic.Int64
}

func startCounting(t *testing.T, cfg client.Config) *counting {
	t.Helper()
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	w := &counting{client: c, stop: func() { cancel(); wg.Wait() }}
	for i := range w.steps {
		wg.Go(func() {
			for ; ctx.Err() == nil; e2e.Sleep(ctx, 10*time.Millisecond) {
				if err := w.step(context.WithoutCancel(ctx), i); err != nil {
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

func countedKey(writer int, name string) client.Key {
	return client.Key{Bucket: "counted" + strconv.Itoa(writer), Key: name}
}

func (w *counting) step(ctx context.Context, writer int) error {
	step := int(w.steps[writer].Load())
	value, counter := client.Value{Body: []byte(strconv.Itoa(step))}, countedKey(writer, "counter")
	if _, err := w.client.Put(ctx, countedKey(writer, strconv.Itoa(step)), value, client.PutOptions{}); err != nil {
		return err
	}
	for {
		var opts client.PutOptions
		var err error
		if step > 0 {
			if opts.Context, err = w.has(ctx, counter, step-1); err != nil {
				return err
			}
		}
		if _, err = w.client.Put(ctx, counter, value, opts); !errors.Is(err, client.ErrBadRequest) || !w.mayReread.Load() {
			return err
		}
		w.reread.Add(1)
	}
}

// has returns the context of a key, or an error if the number is not among its values.
func (w *counting) has(ctx context.Context, key client.Key, number int) (string, error) {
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

// await waits until each client has done some more steps.
func (w *counting) await(t *testing.T) {
	t.Helper()
	for i := range w.steps {
		want := w.steps[i].Load() + 25
		e2e.Eventually(t, e2e.ShortTimeout, "the clients go on", func() error {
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

// finish stops the clients, reads every key that they wrote, and returns the figures.
func (w *counting) finish(t *testing.T) string {
	t.Helper()
	w.stop()
	writes := 0
	for i := range w.steps {
		for step := range int(w.steps[i].Load()) {
			if _, err := w.has(t.Context(), countedKey(i, strconv.Itoa(step)), step); err != nil {
				t.Fatalf("an acknowledged write: %v", err)
			}
			writes += 2
		}
	}
	return fmt.Sprintf("%d writes, %d failed, none lost, %d contexts refused", writes, w.failed.Load(), w.reread.Load())
}
