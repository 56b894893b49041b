// Command cart implements the shopping cart from the Dynamo paper. Several devices add items to one
// cart concurrently, each through a different node if several endpoints are given, and no item is
// lost. Concurrent writes create siblings, which the next reader merges.
//
//	CARTWHEEL_ENDPOINT=http://127.0.0.1:8098 go run ./examples/cart
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/client"
)

const (
	devices        = 3
	itemsPerDevice = 5
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "cart:", err)
		os.Exit(1)
	}
}

// run lets several devices add items to one cart concurrently, verifies that no item was lost, and
// deletes the cart.
func run() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	list := os.Getenv("CARTWHEEL_ENDPOINT")
	if list == "" {
		list = "http://127.0.0.1:8098"
	}
	endpoints := strings.Split(list, ",")
	clients := make([]*client.Client, devices)
	for i := range clients {
		c, err := client.New(client.Config{Endpoints: endpoints[i%len(endpoints):]})
		if err != nil {
			return err
		}
		defer c.Close()
		clients[i] = c
	}
	key := client.Key{Bucket: "carts", Key: "go-" + client.NewRequestID()}

	fmt.Printf("%d devices each add %d items to one cart\n", devices, itemsPerDevice)
	var merged atomic.Int64
	if err := fillCart(ctx, clients, key, &merged); err != nil {
		return err
	}

	items, found, err := readCart(ctx, clients[0], key)
	if err != nil {
		return err
	}
	fmt.Printf("the cart contains %d items: %s\n", len(items), strings.Join(items, " "))
	fmt.Printf("the devices merged siblings %d times, and the last read found %d values\n", merged.Load(), len(found.Values))
	if len(items) != devices*itemsPerDevice {
		return fmt.Errorf("%d items were added, but the cart contains %d", devices*itemsPerDevice, len(items))
	}
	if _, err := clients[0].Delete(ctx, key, client.DeleteOptions{Context: found.Context}); err != nil {
		return err
	}
	fmt.Println("nothing was lost")
	return nil
}

// fillCart makes all devices add their items concurrently. It counts the sibling merges in merged.
func fillCart(ctx context.Context, clients []*client.Client, key client.Key, merged *atomic.Int64) error {
	var wg sync.WaitGroup
	errs := make([]error, len(clients))
	for i, c := range clients {
		wg.Go(func() {
			for n := range itemsPerDevice {
				item := fmt.Sprintf("device%d-item%d", i+1, n+1)
				if errs[i] = addItem(ctx, c, key, item, merged); errs[i] != nil {
					return
				}
			}
		})
	}
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// addItem adds one item to the cart. Update reads the key, merges any siblings, and writes with the
// context of that read, so the new value replaces exactly the values that were read.
func addItem(ctx context.Context, c *client.Client, key client.Key, item string, merged *atomic.Int64) error {
	_, err := c.Update(ctx, key, func(current client.Value, exists bool) (client.Value, error) {
		items := []string{item}
		if exists {
			before, err := decode(current)
			if err != nil {
				return client.Value{}, err
			}
			items = union(items, before)
		}
		return encode(items)
	}, client.UpdateOptions{
		// A cart accepts every write. Without Unguarded, Update would make a conditional write and
		// retry on a conflict.
		Unguarded: true,
		Merge: func(siblings []client.Value) (client.Value, error) {
			merged.Add(1)
			items, err := mergeSiblings(siblings)
			if err != nil {
				return client.Value{}, err
			}
			return encode(items)
		},
	})
	return err
}

// readCart returns the merged items of the cart, and the object that was read.
func readCart(ctx context.Context, c *client.Client, key client.Key) ([]string, *client.Object, error) {
	found, err := c.Get(ctx, key, client.GetOptions{})
	if err != nil {
		return nil, nil, err
	}
	items, err := mergeSiblings(found.Values)
	return items, found, err
}

// mergeSiblings returns the union of the items in all siblings, ignoring tombstones.
func mergeSiblings(siblings []client.Value) ([]string, error) {
	var items []string
	for _, s := range siblings {
		if s.Deleted {
			continue
		}
		more, err := decode(s)
		if err != nil {
			return nil, err
		}
		items = union(items, more)
	}
	return items, nil
}

// union returns the distinct items of both lists. The result is sorted, so it does not depend on
// the order of the siblings.
func union(a, b []string) []string {
	set := map[string]bool{}
	for _, item := range slices.Concat(a, b) {
		set[item] = true
	}
	return slices.Sorted(maps.Keys(set))
}

// decode returns the cart's items from a value that encode has built.
func decode(v client.Value) (items []string, err error) {
	if err := json.Unmarshal(v.Body, &items); err != nil {
		return nil, fmt.Errorf("read the cart: %w", err)
	}
	return items, nil
}

// encode returns a value that holds the cart's items as a JSON array.
func encode(items []string) (client.Value, error) {
	body, err := json.Marshal(items)
	return client.Value{ContentType: "application/json", Body: body}, err
}
