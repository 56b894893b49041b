package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"cartwheel/client"
)

// This example processes items while it holds a lock, and stops if the lease ends.
func ExampleClient_Lock() {
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()
	lease, err := c.Lock(ctx, client.Key{Type: "consistent", Bucket: "jobs", Key: "nightly"}, 30*time.Second)
	if err != nil {
		log.Print(err)
		return
	}
	for item := 0; item < 100 && lease.Err() == nil; item++ { // Code that blocks selects on lease.Done() instead.
		fmt.Println("send item", item, "with the fencing token", lease.Token())
	}
	if err := lease.Unlock(ctx); errors.Is(err, client.ErrLeaseLost) {
		log.Print("the job may be incomplete: ", err)
	} else if err != nil {
		log.Print("the lock stays held until it expires: ", err)
	}
}
