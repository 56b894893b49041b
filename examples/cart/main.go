// Command cart implements the shopping cart from the Dynamo paper as a set. Several devices add
// items to one cart concurrently, each through a different node if several endpoints are given. The
// cluster merges the additions, so no item is lost.
//
//	CARTWHEEL_ENDPOINT=http://127.0.0.1:8098 go run ./examples/cart
package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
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

// run fills a cart from several devices, verifies that no item was lost, checks the cart out, and
// deletes it.
func run() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	// The client sends its requests to the endpoints in turn.
	c, err := client.New(client.Config{Endpoints: strings.Split(cmp.Or(os.Getenv("CARTWHEEL_ENDPOINT"), client.DefaultEndpoint), ",")})
	if err != nil {
		return err
	}
	defer c.Close()
	cart := client.Key{Type: "sets", Bucket: "carts", Key: "go-" + client.NewRequestID()}

	fmt.Printf("%d devices each add %d items to one cart\n", devices, itemsPerDevice)
	if err := fillCart(ctx, c, cart); err != nil {
		return err
	}
	read, err := c.GetTyped(ctx, cart, client.TypedGetOptions{})
	if err != nil {
		return err
	}
	items, err := read.Set()
	if err != nil {
		return err
	}
	fmt.Printf("the cart contains %d items: %s\n", len(items), strings.Join(items, " "))
	if len(items) != devices*itemsPerDevice {
		return fmt.Errorf("%d items were added, but the cart contains %d", devices*itemsPerDevice, len(items))
	}
	if err := checkOut(ctx, c, cart, items, read.Context); err != nil {
		return err
	}
	if _, err := c.Delete(ctx, cart, client.DeleteOptions{}); err != nil {
		return err
	}
	fmt.Println("nothing was lost")
	return nil
}

// fillCart makes all devices add their items concurrently. An addition needs no read.
func fillCart(ctx context.Context, c *client.Client, cart client.Key) error {
	var wg sync.WaitGroup
	errs := make([]error, devices)
	for i := range devices {
		wg.Go(func() {
			for n := 0; n < itemsPerDevice && errs[i] == nil; n++ {
				item := fmt.Sprintf("device%d-item%d", i+1, n+1)
				_, errs[i] = c.Apply(ctx, cart, client.SetOp{Add: []string{item}}, client.ApplyOptions{})
			}
		})
	}
	wg.Wait()
	return cmp.Or(errs...)
}

// checkOut removes the items that a read returned, after another device has added the first of them
// again. The context of the read does not cover that addition, so the item stays for the next order.
func checkOut(ctx context.Context, c *client.Client, cart client.Key, items []string, readContext string) error {
	again := items[:1]
	if _, err := c.Apply(ctx, cart, client.SetOp{Add: again}, client.ApplyOptions{}); err != nil {
		return err
	}
	after, err := c.Apply(ctx, cart, client.SetOp{Remove: items}, client.ApplyOptions{Context: readContext, ReturnValue: true})
	if err != nil {
		return err
	}
	left, err := after.Set()
	if err != nil {
		return err
	}
	if !slices.Equal(left, again) {
		return fmt.Errorf("after the checkout, the cart contains %q instead of %q", left, again)
	}
	fmt.Printf("%s was added again during the checkout, and is still in the cart\n", left[0])
	return nil
}
