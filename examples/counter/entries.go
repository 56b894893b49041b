package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"cartwheel/client"
)

// entries is a grow-only counter: it maps each writer to the total that the writer has added. A
// writer changes only its own entry, and never decreases it.
type entries map[string]int

func (e entries) sum() (n int) {
	for _, v := range e {
		n += v
	}
	return n
}

// mergeAll merges siblings by taking each writer's largest entry, which is its newest. The result
// does not depend on the order or repetition of the siblings.
func mergeAll(siblings []client.Value) (entries, error) {
	merged := entries{}
	for _, s := range siblings {
		if s.Deleted {
			continue
		}
		var e entries
		if err := json.Unmarshal(s.Body, &e); err != nil {
			return nil, fmt.Errorf("read the counter: %w", err)
		}
		for writer, n := range e {
			merged[writer] = max(merged[writer], n)
		}
	}
	return merged, nil
}

func (e entries) encode() (client.Value, error) {
	body, err := json.Marshal(e)
	return client.Value{ContentType: "application/json", Body: body}, err
}

// setEntry raises the writer's entry to n. It is idempotent, so it is safe to retry.
func setEntry(ctx context.Context, c *client.Client, key client.Key, writer string, n int) error {
	_, err := c.Update(ctx, key, func(current client.Value, exists bool) (client.Value, error) {
		e := entries{}
		if exists {
			var err error
			if e, err = mergeAll([]client.Value{current}); err != nil {
				return client.Value{}, err
			}
		}
		e[writer] = max(e[writer], n)
		return e.encode()
	}, client.UpdateOptions{
		// A concurrent write creates a sibling, which the next update merges.
		Unguarded: true,
		Merge: func(siblings []client.Value) (client.Value, error) {
			e, err := mergeAll(siblings)
			if err != nil {
				return client.Value{}, err
			}
			return e.encode()
		},
	})
	return err
}

// incrementTwiceWithEntries is like incrementTwice, but keeps one entry per writer, so the two
// resulting siblings can be merged into the correct total. It prints and verifies that total, and
// deletes the key.
func incrementTwiceWithEntries(ctx context.Context, c *client.Client, key client.Key) error {
	if err := setEntry(ctx, c, key, "start", 10); err != nil {
		return err
	}
	read, err := c.Get(ctx, key, client.GetOptions{})
	if err != nil {
		return err
	}
	// Both writers start from the same read.
	for _, writer := range []string{"alice", "bob"} {
		e, err := mergeAll(read.Values)
		if err != nil {
			return err
		}
		e[writer] = 1
		v, err := e.encode()
		if err != nil {
			return err
		}
		if _, err := c.Put(ctx, key, v, client.PutOptions{Context: read.Context}); err != nil {
			return err
		}
	}
	last, err := c.Get(ctx, key, client.GetOptions{})
	if err != nil {
		return err
	}
	e, err := mergeAll(last.Values)
	if err != nil {
		return err
	}
	var text []string
	for _, writer := range slices.Sorted(maps.Keys(e)) {
		text = append(text, fmt.Sprintf("%s=%d", writer, e[writer]))
	}
	fmt.Printf("an entry per writer: the values are %s, and their sum is %d\n", strings.Join(text, " "), e.sum())
	if e.sum() != 12 || len(last.Values) != 2 {
		return fmt.Errorf("found %d siblings with the sum %d, but expected 2 siblings with the sum 12", len(last.Values), e.sum())
	}
	return deleteKey(ctx, c, key, last.Context)
}

const (
	workers             = 4
	incrementsPerWorker = 25
)

// countConcurrently runs all workers concurrently, and verifies that no increment was lost. It then
// prints the sum and deletes the key.
func countConcurrently(ctx context.Context, endpoints []string, key client.Key) error {
	var wg sync.WaitGroup
	errs := make([]error, workers)
	for i := range workers {
		wg.Go(func() { errs[i] = runWorker(ctx, endpoints[i%len(endpoints):], key, fmt.Sprintf("worker%d", i+1)) })
	}
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	c, err := client.New(client.Config{Endpoints: endpoints})
	if err != nil {
		return err
	}
	defer c.Close()
	last, err := c.Get(ctx, key, client.GetOptions{})
	if err != nil {
		return err
	}
	e, err := mergeAll(last.Values)
	if err != nil {
		return err
	}
	if e.sum() != workers*incrementsPerWorker {
		return fmt.Errorf("%d workers added %d each, but the sum is %d", workers, incrementsPerWorker, e.sum())
	}
	fmt.Printf("%d workers added %d each, and the sum is %d: nothing was lost\n", workers, incrementsPerWorker, e.sum())
	return deleteKey(ctx, c, key, last.Context)
}

// runWorker increments the counter incrementsPerWorker times. A worker does not need to read its
// own entry, because no other worker changes it.
func runWorker(ctx context.Context, endpoints []string, key client.Key, writer string) error {
	c, err := client.New(client.Config{Endpoints: endpoints})
	if err != nil {
		return err
	}
	defer c.Close()
	for n := range incrementsPerWorker {
		if err := setEntry(ctx, c, key, writer, n+1); err != nil {
			return err
		}
	}
	return nil
}
