// Command counter shows that a plain value loses concurrent increments, and that a counter counts
// each of them once, even if an increment is retried. README.md explains each result.
//
//	CARTWHEEL_ENDPOINT=http://127.0.0.1:8098 go run ./examples/counter
package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"cartwheel/client"
)

const (
	workers             = 4
	incrementsPerWorker = 25
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "counter:", err)
		os.Exit(1)
	}
}

func run() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	// The client sends its requests to the endpoints in turn.
	c, err := client.New(client.Config{Endpoints: strings.Split(cmp.Or(os.Getenv("CARTWHEEL_ENDPOINT"), client.DefaultEndpoint), ",")})
	if err != nil {
		return err
	}
	defer c.Close()
	name := client.NewRequestID() // gives each run its own keys
	if err := incrementPlainValue(ctx, c, client.Key{Bucket: "views", Key: name}); err != nil {
		return err
	}
	counter := client.Key{Type: "counters", Bucket: "views", Key: name}
	if err := incrementConcurrently(ctx, c, counter); err != nil {
		return err
	}
	if err := incrementWithRetry(ctx, c, counter); err != nil {
		return err
	}
	_, err = c.Delete(ctx, counter, client.DeleteOptions{})
	return err
}

// incrementPlainValue writes 10, and lets two writers add 1 to the result of the same read. It
// prints the values that remain, and deletes the key.
func incrementPlainValue(ctx context.Context, c *client.Client, key client.Key) error {
	read, err := c.Put(ctx, key, client.Value{Body: []byte("10")}, client.PutOptions{ReturnBody: true})
	if err != nil {
		return err
	}
	n, err := strconv.Atoi(string(read.Values[0].Body))
	if err != nil {
		return err
	}
	for range 2 {
		if _, err := c.Put(ctx, key, client.Value{Body: []byte(strconv.Itoa(n + 1))}, client.PutOptions{Context: read.Context}); err != nil {
			return err
		}
	}
	if read, err = c.Get(ctx, key, client.GetOptions{}); err != nil {
		return err
	}
	var values []string
	for _, v := range read.Values {
		values = append(values, string(v.Body))
	}
	fmt.Printf("a plain value: two writers each added 1 to 10, and the key has %s\n", strings.Join(values, " and "))
	_, err = c.Delete(ctx, key, client.DeleteOptions{Context: read.Context})
	return err
}

// incrementConcurrently lets all workers increment a new counter, and verifies the sum.
func incrementConcurrently(ctx context.Context, c *client.Client, key client.Key) error {
	var wg sync.WaitGroup
	errs := make([]error, workers)
	for i := range workers {
		wg.Go(func() {
			for n := 0; n < incrementsPerWorker && errs[i] == nil; n++ {
				_, errs[i] = c.Increment(ctx, key, 1, client.ApplyOptions{})
			}
		})
	}
	wg.Wait()
	if err := cmp.Or(errs...); err != nil {
		return err
	}
	return printAndVerify(ctx, c, key, fmt.Sprintf("a counter: %d workers added %d each", workers, incrementsPerWorker), workers*incrementsPerWorker)
}

// incrementWithRetry sends one increment twice under the same request id, as a program would after
// a client.IndeterminateError, and verifies that it counts once.
func incrementWithRetry(ctx context.Context, c *client.Client, key client.Key) error {
	opts := client.ApplyOptions{RequestID: client.NewRequestID()}
	for range 2 {
		if _, err := c.Increment(ctx, key, 5, opts); err != nil {
			return err
		}
	}
	return printAndVerify(ctx, c, key, "a retry: an increment of 5 was sent twice", workers*incrementsPerWorker+5)
}

// printAndVerify prints the value of the counter after the given step, and fails unless it is want.
func printAndVerify(ctx context.Context, c *client.Client, key client.Key, step string, want int64) error {
	read, err := c.GetTyped(ctx, key, client.TypedGetOptions{})
	if err != nil {
		return err
	}
	n, err := read.Counter()
	if err != nil {
		return err
	}
	fmt.Printf("%s, and the value is %d\n", step, n)
	if n != want {
		return fmt.Errorf("the value should be %d", want)
	}
	return nil
}
