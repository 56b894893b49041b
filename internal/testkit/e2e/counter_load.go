package e2e

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"testing"
	"time"

	"cartwheel/client"
)

// CounterLoad is a group of clients whose requests must all succeed. In each step, a client writes
// a new key, reads its counter, and writes the counter's next value. A context from one node is
// therefore also sent to other nodes.
type CounterLoad struct {
	Load
	client *client.Client
	steps  [4]int // the number of steps that each client has completed; a client owns its entry until the load has stopped
}

// StartCounterLoad starts the load with the given settings of the Go client.
func StartCounterLoad(tb testing.TB, cfg client.Config) *CounterLoad {
	tb.Helper()
	c, err := client.New(cfg)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(c.Close)
	w := &CounterLoad{client: c}
	w.Load = Load{Clients: len(w.steps), Pause: 10 * time.Millisecond, MustSucceed: true}
	w.Start(tb, func(_ *http.Client, writer, step int) error {
		err := w.runStep(context.WithoutCancel(tb.Context()), writer, step)
		if err == nil {
			w.steps[writer]++
		}
		return err
	})
	return w
}

func counterLoadKey(writer int, name string) client.Key {
	return client.Key{Bucket: "counted" + strconv.Itoa(writer), Key: name}
}

func (w *CounterLoad) runStep(ctx context.Context, writer, step int) error {
	value, counter := client.Value{Body: []byte(strconv.Itoa(step))}, counterLoadKey(writer, "counter")
	if _, err := w.client.Put(ctx, counterLoadKey(writer, strconv.Itoa(step)), value, client.PutOptions{}); err != nil {
		return err
	}
	var opts client.PutOptions
	var err error
	if step > 0 {
		if opts.Context, err = w.readAndVerify(ctx, counter, step-1); err != nil {
			return err
		}
	}
	_, err = w.client.Put(ctx, counter, value, opts)
	return err
}

// readAndVerify reads a key and returns its context. It returns an error if the number is not among
// the key's values.
func (w *CounterLoad) readAndVerify(ctx context.Context, key client.Key, number int) (string, error) {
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

// AwaitProgress waits until each client has completed 100 more steps.
func (w *CounterLoad) AwaitProgress(tb testing.TB) {
	tb.Helper()
	w.AwaitSteps(tb, 100)
}

// StopAndVerify stops the clients, checks the key of every completed step, and returns a summary.
func (w *CounterLoad) StopAndVerify(tb testing.TB) string {
	tb.Helper()
	w.Stop()
	writes := 0
	for i, steps := range w.steps {
		for step := range steps {
			if _, err := w.readAndVerify(tb.Context(), counterLoadKey(i, strconv.Itoa(step)), step); err != nil {
				tb.Fatalf("an acknowledged write: %v", err)
			}
			writes += 2
		}
	}
	return fmt.Sprintf("%d writes, %d failed, none lost", writes, w.Failed.Load())
}
