// Command counter increments a number from several concurrent writers in four ways: in a
// last-write-wins bucket, with siblings but without contexts, with contexts, and with one entry per
// writer. Only the last way counts correctly. README.md explains each result.
//
//	CARTWHEEL_ENDPOINT=http://127.0.0.1:8098 go run ./examples/counter
package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"cartwheel/client"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "counter:", err)
		os.Exit(1)
	}
}

// run shows three ways in which concurrent increments of a plain number go wrong, and then a
// counter with one entry per writer, which loses no increment. It sets last_write_wins on the
// bucket "counters-single".
func run() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	list := os.Getenv("CARTWHEEL_ENDPOINT")
	if list == "" {
		list = "http://127.0.0.1:8098"
	}
	endpoints := strings.Split(list, ",")
	// Use a single node for the first steps, because the other nodes may receive the bucket's
	// properties slightly later.
	c, err := client.New(client.Config{Endpoints: endpoints[:1]})
	if err != nil {
		return err
	}
	defer c.Close()
	one, many := client.Bucket{Name: "counters-single"}, client.Bucket{Name: "counters"}
	if err := c.SetProperties(ctx, one, map[string]any{"last_write_wins": true}); err != nil {
		return err
	}
	name := client.NewRequestID() // gives each run its own keys
	for _, step := range []struct {
		title    string
		key      client.Key
		contexts bool
		want     []int
		lesson   string
	}{
		{"one value, no context", one.Key("a-" + name), false, []int{11}, "two writers each added 1 to 10, but the result is 11, so an update was lost"},
		{"siblings, no context", many.Key("b-" + name), false, []int{10, 11, 11}, "the values are 10 11 11"},
		{"siblings, with context", many.Key("c-" + name), true, []int{11, 11}, "the values are 11 11"},
	} {
		got, err := incrementTwice(ctx, c, step.key, step.contexts)
		if err != nil {
			return err
		}
		if !slices.Equal(got, step.want) {
			return fmt.Errorf("%s: the values are %v, not %v", step.title, got, step.want)
		}
		fmt.Printf("%s: %s\n", step.title, step.lesson)
	}
	if err := incrementTwiceWithEntries(ctx, c, many.Key("d-"+name)); err != nil {
		return err
	}
	return countConcurrently(ctx, endpoints, many.Key("e-"+name))
}

// incrementTwice writes 10, and then lets two writers read the key before either of them writes the
// incremented value. If useContext is set, each writer sends the context of its read.
// incrementTwice returns the resulting values in sorted order, and deletes the key.
func incrementTwice(ctx context.Context, c *client.Client, key client.Key, useContext bool) ([]int, error) {
	if _, err := c.Put(ctx, key, intValue(10), client.PutOptions{}); err != nil {
		return nil, err
	}
	var reads [2]*client.Object
	for i := range reads {
		var err error
		if reads[i], err = c.Get(ctx, key, client.GetOptions{}); err != nil {
			return nil, err
		}
	}
	for _, read := range reads {
		n, err := strconv.Atoi(string(read.Values[0].Body))
		if err != nil {
			return nil, err
		}
		var opts client.PutOptions
		if useContext {
			opts.Context = read.Context
		}
		if _, err := c.Put(ctx, key, intValue(n+1), opts); err != nil {
			return nil, err
		}
	}
	last, err := c.Get(ctx, key, client.GetOptions{})
	if err != nil {
		return nil, err
	}
	var values []int
	for _, v := range last.Values {
		n, err := strconv.Atoi(string(v.Body))
		if err != nil {
			return nil, err
		}
		values = append(values, n)
	}
	slices.Sort(values)
	return values, deleteKey(ctx, c, key, last.Context)
}

func intValue(n int) client.Value {
	return client.Value{ContentType: "text/plain", Body: strconv.AppendInt(nil, int64(n), 10)}
}

// deleteKey deletes the values that readContext covers.
func deleteKey(ctx context.Context, c *client.Client, key client.Key, readContext string) error {
	_, err := c.Delete(ctx, key, client.DeleteOptions{Context: readContext})
	return err
}
