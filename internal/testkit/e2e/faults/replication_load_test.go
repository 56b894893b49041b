package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// strictLoad is a single client that reads, writes and deletes with strict quorums, and so knows what each read must return.
// Unlike "cartwheel check", it uses the same keys throughout the test.
type strictLoad struct {
	keys [200]struct {
		generation int    // rises when the outcome of a write is unknown, which abandons the key
		value      string // empty if the key is deleted
	}
	puts, deletes int
}

var strictQuorum = client.Quorum{Consistency: "quorum"}

// start runs the load through the nodes. The returned function stops the load and verifies every key.
func (l *strictLoad) start(t *testing.T, nodes []*e2e.Node) (stop func()) {
	t.Helper()
	c, err := client.New(client.Config{Endpoints: httpAddrs(nodes), Retries: -1, Cooldown: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	rng := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	load := &e2e.Load{Clients: 1, Pause: 10 * time.Millisecond}
	load.Start(t, func(*http.Client, int, int) error { return l.update(t, c, rng.IntN(len(l.keys)), rng.IntN(3) == 0) })
	return func() {
		load.Stop()
		for i := range l.keys {
			e2e.Eventually(t, e2e.ShortTimeout, "a final read", func() error { _, _, err := l.verify(t, c, i); return err })
		}
		if t.Logf("%d puts and %d deletes were acknowledged", l.puts, l.deletes); l.deletes == 0 {
			t.Error("the load deleted nothing")
		}
	}
}

// verify reads key i, and fails the test unless the result is the last acknowledged write. An error means that the read failed.
func (l *strictLoad) verify(t *testing.T, c *client.Client, i int) (key client.Key, seen string, err error) {
	key = client.Key{Bucket: "strict", Key: fmt.Sprint(i, "-", l.keys[i].generation)}
	o, err := c.Get(t.Context(), key, client.GetOptions{Quorum: strictQuorum})
	if errors.Is(err, client.ErrNotFound) {
		o = &client.Object{}
	} else if err != nil {
		return key, "", err
	}
	// A write that was forwarded to a killed node may be stored twice, as equal siblings.
	got := ""
	for _, v := range o.Values {
		if !v.Deleted && string(v.Body) != got {
			got += string(v.Body)
		}
	}
	if got != l.keys[i].value {
		t.Errorf("%v is %q, want %q (receipt %+v)", key, got, l.keys[i].value, o.Receipt)
	}
	return key, o.Context, nil
}

// update verifies key i, and then replaces or deletes its value. Requests may fail, because nodes are killed.
func (l *strictLoad) update(t *testing.T, c *client.Client, i int, deletes bool) error {
	key, seen, err := l.verify(t, c, i)
	k, count := &l.keys[i], &l.puts
	switch {
	case err != nil:
		return err
	case deletes && k.value != "":
		k.value, count = "", &l.deletes
		_, err = c.Delete(t.Context(), key, client.DeleteOptions{Quorum: strictQuorum, Context: seen})
	default:
		k.value = fmt.Sprint("v", l.puts)
		opts := client.PutOptions{Quorum: strictQuorum, Context: seen, AddSibling: true} // A replacement could hide a resurrected value.
		_, err = c.Put(t.Context(), key, client.Value{Body: []byte(k.value)}, opts)
	}
	if err != nil {
		k.generation, k.value = k.generation+1, ""
		return err
	}
	*count++
	return nil
}

func httpAddrs(nodes []*e2e.Node) (addrs []string) {
	for _, n := range nodes {
		addrs = append(addrs, n.HTTP)
	}
	return addrs
}

// withChecker calls change while "cartwheel check" loads the nodes, which must stay up, and requires clean histories. A run has
// a fixed length, so overlapping runs follow each other until change returns.
func withChecker(t *testing.T, nodes []*e2e.Node, change func()) {
	t.Helper()
	const length, interval = 12 * time.Second, 10 * time.Second
	dir := t.TempDir()
	var runs sync.WaitGroup
	defer runs.Wait()
	changing, stop := context.WithCancel(t.Context())
	defer stop()
	runs.Go(func() {
		for i := 0; changing.Err() == nil; i++ {
			runs.Go(func() {
				cmd := exec.CommandContext(t.Context(), lab.Binary, "check", "--keep", "--for", length.String(), "--clients", "8", "--rate", "10",
					"--timeout", "20s", "--settle", e2e.ShortTimeout.String(), "--endpoint", strings.Join(httpAddrs(nodes), ","),
					"--history", filepath.Join(dir, fmt.Sprint(i)))
				cmd.Env = lab.Environment()
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Errorf("check: %v\n%s", err, out)
				}
			})
			e2e.Sleep(changing, interval)
		}
	})
	e2e.Eventually(t, e2e.ShortTimeout, "the checker starts", func() error { _, err := os.Stat(filepath.Join(dir, "0")); return err })
	change()
}
