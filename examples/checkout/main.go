// Command checkout sells an item with a saga over three linearizable keys: the stock, the customer's wallet and
// the order. README.md explains why the program may crash at any point.
//
//	CARTWHEEL_ENDPOINT=http://127.0.0.1:8098 go run ./examples/checkout buy ID ITEM CUSTOMER PRICE
//	CARTWHEEL_ENDPOINT=http://127.0.0.1:8098 go run ./examples/checkout cancel ID
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"cartwheel/client"
)

const maxNameBytes = 100

func main() {
	result, err := run(os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, "checkout:", err)
		os.Exit(1)
	}
	if result.Reason == "" {
		fmt.Println(result.State)
	} else {
		fmt.Printf("%s (%s)\n", result.State, result.Reason)
	}
}

func run(args []string) (order, error) {
	// Each name must be valid as a key and as a JSON string, or the order could start but never finish.
	for _, arg := range args {
		if arg == "" || len(arg) > maxNameBytes || !utf8.ValidString(arg) {
			return order{}, fmt.Errorf("the argument %q must have 1 to %d bytes of UTF-8", arg, maxNameBytes)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	endpoints := strings.Split(cmp.Or(os.Getenv("CARTWHEEL_ENDPOINT"), client.DefaultEndpoint), ",")
	c, err := client.New(client.Config{Endpoints: endpoints})
	if err != nil {
		return order{}, err
	}
	defer c.Close()
	switch {
	case len(args) == 5 && args[0] == "buy":
		price, err := strconv.ParseInt(args[4], 10, 32)
		if err != nil || price <= 0 {
			return order{}, fmt.Errorf("the price %q must be an integer from 1 to %d", args[4], math.MaxInt32)
		}
		return saga{client: c, id: args[1]}.buy(ctx, purchase{Item: args[2], Customer: args[3], Price: price})
	case len(args) == 2 && args[0] == "cancel":
		return saga{client: c, id: args[1]}.cancel(ctx)
	}
	return order{}, errors.New("usage: checkout buy ID ITEM CUSTOMER PRICE, or checkout cancel ID")
}
