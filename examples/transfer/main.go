// Command transfer moves money between two linearizable keys with a two-phase commit, whose decision is in a
// third key. README.md explains why the program may crash at any point.
//
//	CARTWHEEL_ENDPOINT=http://127.0.0.1:8098 go run ./examples/transfer send ID FROM TO AMOUNT
//	CARTWHEEL_ENDPOINT=http://127.0.0.1:8098 go run ./examples/transfer abort ID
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
		fmt.Fprintln(os.Stderr, "transfer:", err)
		os.Exit(1)
	}
	if result.Reason == "" {
		fmt.Println(result.State)
	} else {
		fmt.Printf("%s (%s)\n", result.State, result.Reason)
	}
}

func run(args []string) (transfer, error) {
	// Each name must be valid as a key and as a JSON string, or the transfer could start but never finish.
	for _, arg := range args {
		if arg == "" || len(arg) > maxNameBytes || !utf8.ValidString(arg) {
			return transfer{}, fmt.Errorf("the argument %q must have 1 to %d bytes of UTF-8", arg, maxNameBytes)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	endpoints := strings.Split(cmp.Or(os.Getenv("CARTWHEEL_ENDPOINT"), client.DefaultEndpoint), ",")
	c, err := client.New(client.Config{Endpoints: endpoints})
	if err != nil {
		return transfer{}, err
	}
	defer c.Close()
	switch {
	case len(args) == 5 && args[0] == "send":
		amount, err := strconv.ParseInt(args[4], 10, 32)
		if err != nil || amount <= 0 {
			return transfer{}, fmt.Errorf("the amount %q must be an integer from 1 to %d", args[4], math.MaxInt32)
		}
		return transaction{client: c, id: args[1]}.send(ctx, payment{From: args[2], To: args[3], Amount: amount})
	case len(args) == 2 && args[0] == "abort":
		return transaction{client: c, id: args[1]}.abort(ctx)
	}
	return transfer{}, errors.New("usage: transfer send ID FROM TO AMOUNT, or transfer abort ID")
}
