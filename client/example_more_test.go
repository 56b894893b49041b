package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"

	"cartwheel/client"
)

// connect starts a fake cluster. It returns a client for it, and a function that closes both.
func connect(h http.Handler) (*client.Client, func()) {
	cluster := httptest.NewServer(asNode(h.ServeHTTP))
	c, err := client.New(client.Config{Endpoints: []string{cluster.URL}})
	if err != nil {
		panic(err) // the URL of a test server is always valid
	}
	return c, func() {
		c.Close()
		cluster.Close()
	}
}

// Add an item to a shopping cart that two devices have changed concurrently. Update merges the two
// carts, and its write replaces both.
func ExampleClient_Update() {
	c, cleanup := connect(&keyNode{version: 2, values: []string{"milk", "bread butter"}})
	defer cleanup()
	union := func(siblings []client.Value) (client.Value, error) {
		items := map[string]bool{}
		for _, v := range siblings {
			for item := range strings.FieldsSeq(string(v.Body)) {
				items[item] = true
			}
		}
		var all []string
		for item := range items {
			all = append(all, item)
		}
		slices.Sort(all) // the result must not depend on the order of the siblings
		return client.Value{ContentType: "text/plain", Body: []byte(strings.Join(all, " "))}, nil
	}
	addTea := func(cart client.Value, exists bool) (client.Value, error) {
		cart.ContentType, cart.Body = "text/plain", append(cart.Body, " tea"...)
		return cart, nil
	}
	cart, err := c.Update(context.Background(), client.Key{Bucket: "carts", Key: "alice"}, addTea, client.UpdateOptions{Merge: union})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Printf("%s\n", cart.Values[0].Body)
	// Output:
	// bread butter milk tea
}

// List the keys that have a prefix, in ascending order.
func ExampleClient_Keys() {
	c, cleanup := connect(&listNode{names: []string{"2025-12", "2026-01", "2026-02", "2027-01"}})
	defer cleanup()
	for key, err := range c.Keys(context.Background(), client.Bucket{Name: "reports"}, client.ListOptions{Prefix: "2026-", Sorted: true}) {
		if err != nil {
			fmt.Println(err) // the list is incomplete
			break
		}
		fmt.Println(key)
	}
	// Output:
	// 2026-01
	// 2026-02
}

// Read and write several keys in one request. Each operation has its own result.
func ExampleClient_BatchDo() {
	c, cleanup := connect(&batchNode{ids: map[string]int{}})
	defer cleanup()
	results, err := c.BatchDo(context.Background(), client.Bucket{Name: "cities"}, []client.BatchOp{
		{Kind: client.BatchPut, Key: "rome", Value: client.Value{ContentType: "text/plain", Body: []byte("it")}},
		{Kind: client.BatchGet, Key: "oslo"},
	}, client.BatchOptions{})
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, r := range results {
		switch {
		case r.Err != nil:
			fmt.Println(r.Key, r.Err)
		case len(r.Object.Values) > 0:
			fmt.Printf("%s is %s\n", r.Key, r.Object.Values[0].Body)
		default:
			fmt.Println(r.Key, "is stored on", r.Object.Receipt.Replicas, "replicas")
		}
	}
	// Output:
	// cities/rome is stored on 2 replicas
	// cities/oslo is oslo
}

// Write a key only if it has no value yet. Of two simultaneous writes, only one succeeds.
func ExampleConditions() {
	c, cleanup := connect(&keyNode{consistent: true})
	defer cleanup()
	for _, name := range []string{"alice", "bob"} {
		_, err := c.Put(context.Background(), client.Key{Type: "consistent", Bucket: "seats", Key: "12a"}, client.Value{Body: []byte(name)},
			client.PutOptions{Conditions: client.Conditions{IfAbsent: true}})
		if errors.Is(err, client.ErrPrecondition) {
			fmt.Println(name, "came too late")
		} else if err == nil {
			fmt.Println(name, "has the seat")
		}
	}
	// Output:
	// alice has the seat
	// bob came too late
}
