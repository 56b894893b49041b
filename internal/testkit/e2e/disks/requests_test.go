package disks

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"cartwheel/internal/testkit/e2e"
)

const bucket = "disks"

// errWrongResponse marks a response that no disk fault excuses, unlike a 5xx status.
var errWrongResponse = errors.New("wrong response")

// key is the number of a key, which determines its name and its value.
type key int

func (k key) String() string { return fmt.Sprintf("k%06d", int(k)) }

// value returns incompressible bytes. Every tenth value is large enough for a blob file.
func (k key) value() []byte {
	size := 56 << 10
	switch k % 10 {
	case 0:
		size = 100 << 10
	case 1, 2:
		size = 100
	}

	var seed [32]byte
	copy(seed[:], k.String())
	value := make([]byte, size)
	_, _ = rand.NewChaCha8(seed).Read(value) // Read never fails.
	return value
}

// request is a request below the bucket's keys, with the only status under 500 that is right.
type request struct {
	method, path string
	body         []byte
	ifAbsent     bool
	want         int
}

func (r request) send(n *e2e.Node) ([]byte, error) {
	prefix := "/v1"
	if r.ifAbsent {
		prefix = "" // Only Riak's paths accept a condition in an ordinary bucket.
	}

	url := "http://" + n.HTTP + prefix + "/buckets/" + bucket + "/keys" + r.path
	req, err := http.NewRequest(r.method, url, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/octet-stream")
	if r.ifAbsent {
		req.Header.Set("If-None-Match", "*")
	}

	resp, err := lab.HTTP.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode == r.want {
		return body, err
	}

	err = fmt.Errorf("%s keys%s on %s returned %d: %.300q", r.method, r.path, n.Name, resp.StatusCode, body)
	if resp.StatusCode < http.StatusInternalServerError {
		return nil, fmt.Errorf("%w: %w", errWrongResponse, err)
	}
	return nil, err
}

func checkGet(n *e2e.Node, k key) error {
	body, err := request{method: http.MethodGet, path: "/" + k.String(), want: http.StatusOK}.send(n)
	if err == nil && !bytes.Equal(body, k.value()) {
		return fmt.Errorf("%w: %s returned another value for %s", errWrongResponse, n.Name, k)
	}
	return err
}

// checkCreateIsRefused checks that the read in a write does not take an existing key for missing.
func checkCreateIsRefused(n *e2e.Node, k key) error {
	_, err := request{
		method: http.MethodPut, path: "/" + k.String(), body: []byte("overwritten"), ifAbsent: true,
		want: http.StatusPreconditionFailed,
	}.send(n)
	return err
}

// checkList allows additional keys, because a write that has failed may still have been stored.
func checkList(n *e2e.Node, want []key) error {
	body, err := request{method: http.MethodGet, path: "?limit=10000", want: http.StatusOK}.send(n)
	if err != nil {
		return err
	}

	var list struct{ Keys []string }
	if err := json.Unmarshal(body, &list); err != nil {
		return fmt.Errorf("%w: decode the list of %s: %w", errWrongResponse, n.Name, err)
	}
	for _, k := range want {
		if !slices.Contains(list.Keys, k.String()) {
			return fmt.Errorf("%w: %s listed %d keys of %d, without %s", errWrongResponse, n.Name, len(list.Keys), len(want), k)
		}
	}
	return nil
}

// putNewKey writes a key with the quorum w, and remembers the key if the write is acknowledged.
// No key is written twice, so none gets siblings.
func (c *cluster) putNewKey(n *e2e.Node, w string) error {
	c.mu.Lock()
	k := c.nextKey
	c.nextKey++
	c.mu.Unlock()

	put := request{method: http.MethodPut, path: "/" + k.String() + "?w=" + w, body: k.value(), want: http.StatusNoContent}
	if _, err := put.send(n); err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.keys = append(c.keys, k)
	return nil
}

// fill writes new keys through the first node.
func (c *cluster) fill(t *testing.T, count int, w string) {
	t.Helper()
	want := len(c.keys) + count

	e2e.Eventually(t, e2e.ShortTimeout, "the writes succeed", func() error {
		var writes errgroup.Group
		for range want - len(c.keys) {
			writes.Go(func() error { return c.putNewKey(c.nodes[0], w) })
		}
		return writes.Wait()
	})
}

// startWriters keeps writing new keys through every node. Stop the load before reading c.keys.
func (c *cluster) startWriters(t *testing.T, pause time.Duration) *e2e.Load {
	load := &e2e.Load{Clients: 2 * clusterSize, Pause: pause}
	load.Start(t, func(_ *http.Client, client, _ int) error {
		return c.putNewKey(c.nodes[client%clusterSize], "quorum")
	})
	return load
}

// awaitWrites waits until each node is ready, and has coordinated a write that all nodes store.
func (c *cluster) awaitWrites(t *testing.T) {
	t.Helper()
	for _, n := range c.nodes {
		c.await(t, n.Name+" accepts writes", func() error { return c.putNewKey(n, "all") })
		c.await(t, n.Name+" is ready", n.CheckReady)
	}
}

// awaitRightResponse repeats a request while it fails, but not after a wrong response.
func (c *cluster) awaitRightResponse(t *testing.T, check func() error) {
	t.Helper()
	c.await(t, "a request succeeds", func() error {
		err := check()
		if errors.Is(err, errWrongResponse) {
			t.Fatal(err)
		}
		return err
	})
}

// probe sends requests to all nodes for at least the duration. They may fail, but must not get a
// wrong response.
func (c *cluster) probe(t *testing.T, duration time.Duration) {
	t.Helper()
	c.mu.Lock()
	keys := slices.Clone(c.keys)
	c.mu.Unlock()

	checks := []func(*e2e.Node, key) error{
		checkGet,
		checkCreateIsRefused,
		func(n *e2e.Node, _ key) error { return checkList(n, keys) },
	}

	load := &e2e.Load{Clients: len(checks) * clusterSize, Pause: duration / 15, MustSucceed: true}
	load.Start(t, func(_ *http.Client, client, step int) error {
		const stride = 37 // visits all sizes of values, and all tables
		check := checks[client/clusterSize]

		err := check(c.nodes[client%clusterSize], keys[(step*stride+client)%len(keys)])
		if errors.Is(err, errWrongResponse) {
			return err
		}
		return nil
	})

	e2e.Sleep(t.Context(), duration)
	load.AwaitSteps(t, 1)
	load.Stop()
}
