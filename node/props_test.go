package node

// sleep-ok: every test runs in the bubble of inPlace.

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

func TestPropertiesReachAllNodes(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3)
		nodes[0].setProps(http.StatusNoContent, "b", `{"allow_mult":false}`)
		for _, m := range nodes {
			// The answer waited for the live members.
			if m.prop("b", "allow_mult") != false {
				t.Errorf("%s does not have the property", m.cfg.Name)
			}
		}
		nodes[2].stop()
		nodes[1].setProps(http.StatusNoContent, "b", `{"r":1}`)
		nodes[0].setProps(http.StatusNoContent, "other", `{"w":1}`)
		nodes[2] = p.start(nodes[2].cfg)
		p.await("the node that was away to learn what it missed", func() bool {
			return nodes[2].Ready() == nil && nodes[2].prop("b", "r") == 1.0 && nodes[2].prop("other", "w") == 1.0
		})
		for _, m := range nodes {
			if m.prop("b", "allow_mult") != false || m.prop("b", "r") != 1.0 {
				t.Errorf("%s: allow_mult %v, r %v", m.cfg.Name, m.prop("b", "allow_mult"), m.prop("b", "r"))
			}
		}
	})
}

// Properties outlive a crash, as their log does, and an orderly stop leaves all of them in props.json, which is
// all that the version before the log reads.
func TestPropertiesAreKept(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		m := p.cluster(1)[0]
		m.setProps(http.StatusNoContent, "a", `{"r":1}`)
		m.setProps(http.StatusNoContent, "b", `{"w":1}`)
		crashed := filepath.Join(p.disks, "crashed")
		copyDir(t, m.cfg.DataDir, crashed)
		m.stop()
		document, err := os.ReadFile(filepath.Join(m.cfg.DataDir, props.SnapshotFile))
		if err != nil || !strings.Contains(string(document), `"bucket":"a"`) || !strings.Contains(string(document), `"bucket":"b"`) {
			t.Errorf("after an orderly stop %s has %s, %v", props.SnapshotFile, document, err)
		}
		if log, err := os.ReadFile(filepath.Join(crashed, props.LogFile)); err != nil || len(log) == 0 {
			t.Errorf("the log has %q, %v: the test shows nothing", log, err)
		}
		for _, dir := range []string{m.cfg.DataDir, crashed} {
			cfg := m.cfg
			cfg.DataDir, cfg.Network = dir, p.net.Host("10.0.0.1")
			again := p.start(cfg)
			p.await("the node to be ready", func() bool { return again.Ready() == nil })
			if again.prop("a", "r") != 1.0 || again.prop("b", "w") != 1.0 {
				t.Errorf("%s: r %v, w %v", dir, again.prop("a", "r"), again.prop("b", "w"))
			}
			again.stop()
		}
	})
}

func TestNValChangesOnlyWhileTheBucketIsEmpty(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3)
		nodes[0].setProps(http.StatusNoContent, "empty", `{"n_val":1}`)
		nodes[1].setProps(http.StatusNoContent, "b", `{"n_val":1}`)
		// One object, on one node, and it does not matter which one is asked.
		nodes[2].put("k", "v")
		for _, m := range nodes {
			m.setProps(http.StatusConflict, "b", `{"n_val":2}`)
			m.setProps(http.StatusNoContent, "b", `{"n_val":1,"r":1}`)
		}
		nodes[0].want(http.StatusConflict, "DELETE", "/buckets/b/props", "")
		// A tombstone is an object.
		nodes[0].want(http.StatusNoContent, "DELETE", "/buckets/b/keys/k", "")
		nodes[0].setProps(http.StatusConflict, "b", `{"n_val":2}`)
		// Buckets whose names begin alike are others.
		nodes[0].setProps(http.StatusNoContent, "b2", `{"n_val":2}`)

		nodes[2].stop()
		a := nodes[0].setProps(http.StatusServiceUnavailable, "empty", `{"n_val":2}`)
		if !strings.Contains(a.body, "n3") {
			t.Errorf("the refusal does not name the member that is away: %v", a)
		}
		nodes[0].setProps(http.StatusNoContent, "empty", `{"r":1}`)
	})
}

// A change of properties that comes while the first view is made is in the view that follows.
func TestPropertiesChangeBesideTheFirstView(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		n := p.cluster(1)[0]
		change, err := props.ParseChange("", "b", []byte(`{"props":{"n_val":1}}`))
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		// The node has read the properties, and has no view yet.
		n.viewMu.Lock()
		first := n.view.Swap(nil)
		applied := make(chan error)
		go func() { applied <- n.propSync.Apply(t.Context(), change) }()
		for n.props.Set().Placement() == first.Placement {
			runtime.Gosched()
		}
		for range 10_000 { // time enough to overtake the view
			runtime.Gosched()
		}
		n.view.Store(first)
		n.viewMu.Unlock()
		if err := <-applied; err != nil {
			t.Fatal(err)
		}
		if n.View().Placement != n.props.Set().Placement() {
			t.Error("the view lacks the change")
		}
	})
}

// prefixes is a store that is asked for nothing else.
type prefixes func(prefix string) (bool, error)

func (f prefixes) HasPrefix(prefix string) (bool, error) { return f(prefix) }

// Views say who is away. None waits until a disk has said whether buckets are empty.
func TestNoViewWaitsForTheDisk(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		n := p.cluster(1)[0]
		synctest.Wait()
		looks := 0
		n.propSync.Objects = prefixes(func(string) (bool, error) {
			looks++
			if !n.viewMu.TryLock() {
				t.Error("the store is asked with the lock that the next view needs")
				return false, nil
			}
			n.viewMu.Unlock()
			return false, nil
		})
		n.setProps(http.StatusNoContent, "b", `{"n_val":1}`)
		if looks < 2 { // one for the client, and one for the trees
			t.Errorf("%d looks into the store: the test shows nothing", looks)
		}
	})
}

// ringDocument and properties refuse what is none.
func TestDocumentsRefuseWhatIsNone(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		n := p.cluster(1)[0]
		d := ringDocument{n.Node}
		own, err := d.Encode()
		if err != nil || d.Merge(own) != nil {
			t.Errorf("a node's own document: %v, %v", err, d.Merge(own))
		}
		other := n.View().Ring.Document()
		other.N = 2
		data, err := other.Encode()
		if err != nil {
			t.Fatal(err)
		}
		for _, bad := range [][]byte{nil, []byte("?"), data} {
			if d.Merge(bad) == nil {
				t.Errorf("merged %q into the ring", bad)
			}
		}
		if n.props.Merge([]byte("?")) == nil {
			t.Error("merged nonsense into the properties")
		}
	})
}

func TestAsk(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(2)
		a, b := nodes[0].Node, nodes[1].Node
		bucket := []byte(ring.Key{Bucket: "b"}.Name())
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if got, err := a.peers.CallNodeAt(ctx, b.self.UUID, b.self.Peer, cluster.KindBucketEmpty, bucket); err != nil || string(got) != "\x01" {
			t.Errorf("an empty bucket: %q, %v", got, err)
		}
		nodes[0].put("k", "v")
		if got, err := a.peers.CallNodeAt(ctx, "", b.self.Peer, cluster.KindBucketEmpty, bucket); err != nil || string(got) != "\x00" {
			t.Errorf("a bucket with an object: %q, %v", got, err)
		}
		for name, c := range map[string]struct {
			uuid, addr string
			kind       cluster.Kind
			payload    string
			want       error // nil: any
		}{
			"another node at the address": {"somebody", b.self.Peer, cluster.KindBucketEmpty, string(bucket), transport.ErrWrongNode},
			"this node itself":            {"", a.self.Peer, cluster.KindBucketEmpty, string(bucket), cluster.ErrSelf},
			"nobody":                      {"", "10.0.0.77:7000", cluster.KindBucketEmpty, string(bucket), transport.ErrUnreachable},
			"not a bucket":                {"", b.self.Peer, cluster.KindBucketEmpty, "?", nil},
			"a key":                       {"", b.self.Peer, cluster.KindBucketEmpty, ring.Key{Bucket: "b", Key: "k"}.Name(), nil},
			"all buckets":                 {"", b.self.Peer, cluster.KindBucketEmpty, "", nil},
			"no such kind":                {"", b.self.Peer, 15, "", nil},
			"no such kind, replica's":     {"", b.self.Peer, 99, "", nil},
			"no such document":            {"", b.self.Peer, cluster.KindDocument, "?", nil},
		} {
			if got, err := a.peers.CallNodeAt(ctx, c.uuid, c.addr, c.kind, []byte(c.payload)); err == nil || c.want != nil && !errors.Is(err, c.want) {
				t.Errorf("%s: %q, %v; want %v", name, got, err, c.want)
			}
		}

		if _, err := a.peers.Call(ctx, b.self.UUID, cluster.KindTell, []byte("{")); err == nil || rpc.IsUnresponsive(err) {
			t.Errorf("a member that rejects a request, as an older version does, must count as responsive: %v", err)
		}

		p.net.Pause("10.0.0.2")
		current := a.View().Ring
		if i, _ := current.Index(b.self.UUID); a.monitor.Collector().Nodes(ctx, current).Nodes[i].Responsive {
			t.Error("a silent member seems to answer")
		}
		short, stop := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer stop()
		start := time.Now()
		_, err := a.peers.CallNodeAt(short, "", b.self.Peer, cluster.KindBucketEmpty, bucket)
		if took := time.Since(start); err == nil || took > 310*time.Millisecond {
			t.Errorf("a silent node, 300 ms: %v after %v", err, took)
		}
		given, giveUp := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Millisecond, giveUp)
		start = time.Now()
		_, err = a.peers.CallNodeAt(given, "", b.self.Peer, cluster.KindBucketEmpty, bucket)
		if took := time.Since(start); !errors.Is(err, context.Canceled) || took > 110*time.Millisecond {
			t.Errorf("given up after 100 ms: %v after %v", err, took)
		}
		p.net.Resume("10.0.0.2")
	})
}

// A node without a ring answers members' questions, which it should not get, with a refusal.
func TestServeWithoutRing(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		n := p.start(p.config("n1", 1, 3))
		for _, kind := range []transport.Kind{0, transport.Kind(cluster.KindDocument), transport.Kind(cluster.KindPush), 16, 17, 18, 99} {
			answers := make(chan transport.Response, 2)
			n.endpoints.Serve(transport.Peer{}, transport.Request{Kind: kind, Payload: []byte("?")}, func(r transport.Response) { answers <- r })
			time.Sleep(time.Second)
			if len(answers) != 1 {
				t.Errorf("kind %d: %d answers", kind, len(answers))
			} else if r := <-answers; r.Status == transport.StatusOK {
				t.Errorf("kind %d was served", kind)
			}
		}
	})
}
