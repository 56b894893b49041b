package bulk

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/tools/job"
)

const keysPerTrialBucket = 12

// memoryRiak responds to the reads of an import like Riak, for text values in the default bucket type.
type memoryRiak struct {
	values map[client.Key]string
	onRead func() // is called before each read of an object
}

func (m *memoryRiak) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Server", "MochiWeb/1.1 WebMachine/1.10.9")
	path := strings.Split(r.URL.Path, "/")

	switch {
	case strings.HasSuffix(r.URL.Path, "/props"):
		fmt.Fprint(w, `{"props":{"allow_mult":true}}`)
	case r.FormValue("buckets") != "":
		m.list(w, "buckets", func(k client.Key) (string, bool) { return k.Bucket, true })
	case r.FormValue("keys") != "":
		m.list(w, "keys", func(k client.Key) (string, bool) { return k.Key, k.Bucket == path[2] })
	default:
		m.onRead()
		if value, ok := m.values[client.Key{Bucket: path[2], Key: path[4]}]; ok {
			w.Header().Set("X-Riak-Vclock", "AA==")
			w.Header().Set("Content-Type", "text/plain")
			fmt.Fprint(w, value)
		} else {
			http.Error(w, "not found", http.StatusNotFound)
		}
	}

	resp := w.Result()
	resp.Request = r
	return resp, nil
}

func (m *memoryRiak) list(w http.ResponseWriter, noun string, pick func(client.Key) (string, bool)) {
	for key := range m.values {
		if name, ok := pick(key); ok {
			_ = json.NewEncoder(w).Encode(map[string][]string{noun: {name}}) // A recorder cannot fail.
		}
	}
	fmt.Fprintf(w, `{%q:[]}`, noun)
}

// importTrial is an import of the buckets b and c, which is interrupted after it has finished b.
type importTrial struct {
	t      *testing.T
	env    *nodetest.Env
	random *rand.Rand
	nodes  []*nodetest.Node
	riak   memoryRiak

	deleted []client.Key // in Cartwheel, between the two runs

	// These fields configure the next run.
	target  *nodetest.Node
	address string
}

func (x *importTrial) drawFinishedKey() client.Key {
	return client.Key{Bucket: "b", Key: fmt.Sprint("k", x.random.IntN(keysPerTrialBucket))}
}

func (x *importTrial) deleteAndReap(keys ...string) {
	x.nodes[0].Delete(keys...)
	x.env.AwaitReaped(x.nodes, keys...)
	for _, key := range keys {
		x.deleted = append(x.deleted, client.Key{Bucket: "b", Key: key})
	}
}

var errMismatch = errors.New("the data does not match Riak")

// run imports all buckets as the command does.
func (x *importTrial) run(ctx context.Context, m *Importer) (err error) {
	web := &http.Client{Transport: &x.riak}
	objects, err := client.New(client.Config{Endpoints: []string{x.address}, Retries: -1, HTTPClient: web})
	nodetest.Must(x.t, err)
	defer objects.Close()

	m.From = &Riak{base: x.address, objects: objects.RiakAPI(), lists: web}
	m.Client = connectTo(x.target)
	m.Workers = 4
	m.RetryFor = 5 * time.Second
	m.OnDelete = func(client.Key) {}
	m.OnKeyError = func(client.Key, error) {}

	defer func() { nodetest.Must(x.t, m.Close(err == nil || errors.Is(err, errMismatch))) }()
	if err := m.Start(ctx); err != nil {
		return err
	}
	list, err := m.Buckets(ctx)
	if err != nil {
		return err
	}

	matches := list.Doubt == nil && list.Surplus == 0
	for _, name := range list.Names {
		result, err := m.Run(ctx, name)
		if err != nil {
			return err
		}
		matches = matches && result.Verified()
	}
	if !matches {
		return errMismatch
	}
	return nil
}

func (x *importTrial) runInterrupted(checkpoint string) {
	ctx, cancel := context.WithCancel(x.t.Context())
	defer cancel()

	var reads atomic.Int64
	lastRead := int64(keysPerTrialBucket + 1 + x.random.IntN(keysPerTrialBucket))
	x.riak.onRead = func() {
		if reads.Add(1) == lastRead {
			cancel()
		}
	}
	if err := x.run(ctx, &Importer{Checkpoint: checkpoint}); !errors.Is(err, context.Canceled) {
		x.t.Fatalf("the interrupted import has returned %v", err)
	}
}

// stored returns all values of the target.
func (x *importTrial) stored() map[client.Key]string {
	c := connectTo(x.target)
	values := map[client.Key]string{}
	for _, bucket := range []client.Bucket{{Name: "b"}, {Name: "c"}} {
		for key, err := range c.Keys(x.t.Context(), bucket, client.ListOptions{}) {
			nodetest.Must(x.t, err)
			value, err := c.GetValue(x.t.Context(), bucket.Key(key), client.GetOptions{})
			nodetest.Must(x.t, err)
			values[bucket.Key(key)] = string(value.Body)
		}
	}
	return values
}

// An import that is interrupted and continued either leaves exactly Riak's data, or fails.
func TestContinuedImportIsWholeOrFails(t *testing.T) {
	longtest.Heavy(t)
	seed := longtest.Seed(t)

	for i, c := range []struct {
		name   string
		change func(*importTrial)
		// want is the result of continuing with the checkpoint, and wantLast that of a last pass after that.
		want, wantLast error
	}{
		{"no change", func(*importTrial) {}, nil, nil},
		{"a node is cut off", func(x *importTrial) { x.env.CutApart(x.nodes[:2], x.nodes[2:]) }, nil, nil},
		{"a key is reaped in Cartwheel", func(x *importTrial) { x.deleteAndReap(x.drawFinishedKey().Key) }, errMismatch, nil},
		{"a bucket is emptied in Cartwheel", func(x *importTrial) {
			x.deleteAndReap(nodetest.NumberedKeys("k", keysPerTrialBucket)...)
		}, errMismatch, nil},
		{"a value changes in Riak", func(x *importTrial) { x.riak.values[x.drawFinishedKey()] = "changed" }, errMismatch, nil},
		{"a key is reaped in Riak", func(x *importTrial) { delete(x.riak.values, x.drawFinishedKey()) }, errMismatch, nil},
		{"a bucket is emptied in Riak", func(x *importTrial) {
			maps.DeleteFunc(x.riak.values, func(k client.Key, _ string) bool { return k.Bucket == "b" })
		}, errMismatch, errMismatch},
		{"another Riak", func(x *importTrial) { x.address = "http://other.invalid" }, job.ErrOtherInput, nil},
		{"another cluster", func(x *importTrial) { x.target = startOtherCluster(x.env) }, job.ErrOtherCluster, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			checkpoint := filepath.Join(t.TempDir(), "state")
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3, nodetest.FastReaping, nodetest.TwoPartitions)
				random := rand.New(rand.NewPCG(seed, uint64(i)))
				x := &importTrial{t: t, env: env, random: random, nodes: nodes, target: nodes[0], address: "http://riak.invalid"}
				x.riak.values = map[client.Key]string{}
				for _, key := range nodetest.NumberedKeys("k", keysPerTrialBucket) {
					x.riak.values[client.Key{Bucket: "b", Key: key}] = "b" + key
					x.riak.values[client.Key{Bucket: "c", Key: key}] = "c" + key
				}

				x.runInterrupted(checkpoint)
				env.AwaitInSync(nodes)
				c.change(x)

				// A script may repeat the command until it succeeds.
				for range 2 {
					x.expect(&Importer{Checkpoint: checkpoint}, c.want)
				}
				stored := x.stored()
				if slices.ContainsFunc(x.deleted, func(k client.Key) bool { return stored[k] != "" }) {
					t.Errorf("the import has brought back some of %v", x.deleted)
				}
				if x.target != nodes[0] && len(stored) > 0 {
					t.Errorf("the import has written %v to another cluster", stored)
				}

				x.expect(&Importer{Replace: true, DeleteSurplus: true}, c.wantLast)
			})
		})
	}
}

// expect runs an import, and checks its result. Success must mean that both clusters have the same data.
func (x *importTrial) expect(m *Importer, want error) {
	x.t.Helper()
	err := x.run(x.t.Context(), m)
	if !errors.Is(err, want) {
		x.t.Errorf("got %v, want %v", err, want)
	}
	if err != nil {
		return
	}

	if stored := x.stored(); !maps.Equal(stored, x.riak.values) {
		x.t.Errorf("the import has succeeded with %v, but Riak has %v", stored, x.riak.values)
	}
}
