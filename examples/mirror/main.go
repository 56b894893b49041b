// Command mirror keeps a local copy of a bucket in step with the bucket's change feed. The copy is a file that also
// has the feed's cursor, so the program continues after a restart. README.md explains the rules.
//
//	CARTWHEEL_ENDPOINT=http://127.0.0.1:8098 go run ./examples/mirror [-once] BUCKET FILE
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"strings"
	"time"

	"cartwheel/client"
)

// saveInterval limits how often a busy feed rewrites the file.
const saveInterval = time.Second

// mirror is the content of the file.
type mirror struct {
	Cursor string // empty if the copy must start with all keys
	// Keys maps each key to its value or siblings. The keys are percent-encoded, because JSON cannot hold all bytes.
	Keys map[string][]client.Value
}

func main() {
	once := flag.Bool("once", false, "exit when the copy has caught up")
	if flag.Parse(); flag.NArg() != 2 {
		fmt.Fprintln(os.Stderr, "usage: mirror [-once] BUCKET FILE")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	endpoints := strings.Split(cmp.Or(os.Getenv("CARTWHEEL_ENDPOINT"), client.DefaultEndpoint), ",")
	if err := run(ctx, endpoints, flag.Arg(0), flag.Arg(1), *once, os.Stdout); err != nil && ctx.Err() == nil {
		fmt.Fprintln(os.Stderr, "mirror:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, endpoints []string, bucket, path string, once bool, out io.Writer) error {
	c, err := client.New(client.Config{Endpoints: endpoints})
	if err != nil {
		return err
	}
	defer c.Close()
	m, err := load(path)
	if err != nil {
		return err
	}
	for {
		if err := m.follow(ctx, c, client.Bucket{Name: bucket}, path, once, out); !errors.Is(err, client.ErrGone) {
			return err
		}
		fmt.Fprintln(out, "changes may be missing")
		m.Cursor = ""
	}
}

// follow applies the feed to the copy, and prints the copy whenever it has changed and is up to date.
func (m *mirror) follow(ctx context.Context, c *client.Client, bucket client.Bucket, path string, once bool, out io.Writer) error {
	if m.Cursor == "" {
		fmt.Fprintln(out, "loading all keys")
		m.Keys = map[string][]client.Value{} // A key that was deleted in the meantime will have no event.
	} else {
		fmt.Fprintln(out, "continuing from the saved cursor")
	}
	var savedAt time.Time
	hasCaughtUp, hasChanged := false, true
	opts := client.WatchOptions{Since: cmp.Or(m.Cursor, client.SinceAll), Values: true, Enable: true}
	for event, err := range c.Watch(ctx, bucket, opts) {
		if err != nil {
			return err
		}
		if event.Cursor == "" {
			// An event has the key's whole state, so a repeated event does no harm.
			m.set(url.PathEscape(event.Key.Key), event.Object)
			hasChanged = true
			continue
		}
		if m.Cursor = event.Cursor; event.CaughtUp || time.Since(savedAt) >= saveInterval {
			if err := m.save(path); err != nil {
				return err
			}
			savedAt = time.Now()
		}
		if hasCaughtUp = hasCaughtUp || event.CaughtUp; hasCaughtUp && hasChanged {
			if _, err := fmt.Fprintf(out, "the copy has %s\n", m.describe(time.Now())); err != nil || once {
				return err
			}
			hasChanged = false
		}
	}
	return nil
}

// set replaces the state of a percent-encoded key. An object without values deletes the key.
func (m *mirror) set(key string, o *client.Object) {
	if m.Keys[key] = o.Values; len(o.Values) == 0 {
		delete(m.Keys, key)
	}
}

// describe lists the values. It omits expired values, whose events may still be on their way.
func (m *mirror) describe(now time.Time) string {
	var all []string
	for _, key := range slices.Sorted(maps.Keys(m.Keys)) {
		for _, v := range m.Keys[key] {
			if v.Expires.IsZero() || v.Expires.After(now) {
				all = append(all, fmt.Sprintf("%s=%q", key, v.Body))
			}
		}
	}
	return "[" + strings.Join(all, " ") + "]"
}

// load reads the copy. A missing file is an empty copy.
func load(path string) (*mirror, error) {
	m := &mirror{}
	text, err := os.ReadFile(path)
	if err == nil {
		if err = json.Unmarshal(text, m); err == nil && m.Keys == nil {
			err = errors.New("the file is not a copy of a bucket")
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return m, nil
}

// save replaces the file in one step, so that the cursor is never ahead of the keys, even after a crash.
func (m *mirror) save(path string) error {
	f, err := os.Create(path + ".new")
	if err != nil {
		return err
	}
	if err := errors.Join(json.NewEncoder(f).Encode(m), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}
