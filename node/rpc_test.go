package node

import (
	"context"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/repair/reap"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// declaredKinds returns the message kinds that internal/cluster/kind.go declares, by name.
func declaredKinds(t *testing.T) map[string]cluster.Kind {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "../internal/cluster/kind.go", nil, 0)
	must(t, err)
	kinds := map[string]cluster.Kind{}
	for _, decl := range file.Decls {
		consts, ok := decl.(*ast.GenDecl)
		if !ok || consts.Tok != token.CONST {
			continue
		}
		for _, spec := range consts.Specs {
			spec := spec.(*ast.ValueSpec)
			var number uint64
			if len(spec.Values) == 1 {
				if literal, ok := spec.Values[0].(*ast.BasicLit); ok {
					number, _ = strconv.ParseUint(literal.Value, 0, 8)
				}
			}
			if number == 0 {
				t.Fatalf("%s needs an explicit number from 1 to 255", spec.Names[0].Name)
			}
			kinds[spec.Names[0].Name] = cluster.Kind(number)
		}
	}
	if len(kinds) == 0 {
		t.Fatal("found no kinds in kind.go")
	}
	return kinds
}

func TestEveryKindHasAnEndpoint(t *testing.T) {
	kinds := declaredKinds(t)
	openKinds := []cluster.Kind{cluster.KindHello, cluster.KindBootstrap, cluster.KindJoin, cluster.KindReplace}
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		n, err := New(env.config("n1", 1, 1))
		must(t, err)
		defer func() { must(t, n.Close()) }()
		names := map[cluster.Kind]string{}
		for name, kind := range kinds {
			if other := names[kind]; other != "" {
				t.Errorf("%s and %s have the same number", name, other)
			}
			names[kind] = name
			access, _, ok := n.endpoints.Lookup(kind)
			if !ok {
				t.Errorf("%s has no registered endpoint", name)
			}
			if open := access == rpc.Anyone || access == rpc.MembersOnceJoined; open != slices.Contains(openKinds, kind) {
				t.Errorf("%s: open to nodes outside the cluster: %t", name, open)
			}
		}
	})
}

func TestStaleStorePassesOnNoObjects(t *testing.T) {
	kinds := declaredKinds(t)
	// These kinds are checked whatever they declare, so that a changed declaration fails the test.
	serving := []cluster.Kind{cluster.KindKeys, cluster.KindFetch, cluster.KindHasVersions}
	sending := []cluster.Kind{cluster.KindTransfer, cluster.KindRestoreTransfer, cluster.KindMerge}
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3, func(c *Config) { c.Partitions = 1 })
		nodes[0].put("k", "v")
		for _, m := range nodes {
			m.repair.reapEpochs.RecordStoreEpoch(1)
			m.repair.reapEpochs.Observe(1)
		}
		makeStale := func(m *testNode) (release func()) {
			hold := m.repair.grace.Hold() // keeps revalidation from finishing
			m.repair.recovery.MarkReverted([]uint16{0}, false)
			return hold.Release
		}
		stale, current := nodes[0], nodes[1]
		defer makeStale(stale)()

		for name, kind := range kinds {
			var err error
			switch _, data, _ := stale.endpoints.Lookup(kind); {
			case data == rpc.ServesObjects || slices.Contains(serving, kind):
				_, err = current.peers.Call(t.Context(), stale.self.UUID, kind, nil)
			case kind == cluster.KindMerge:
				err = stale.sendMerge(current)
			case data == rpc.SendsObjects || slices.Contains(sending, kind):
				_, err = stale.peers.Call(t.Context(), current.self.UUID, kind, nil)
			default:
				continue
			}
			if err == nil || !strings.Contains(err.Error(), reap.ErrStale.Error()) {
				t.Errorf("%s: got %v, want a refusal because the store is stale", name, err)
			}
		}

		// The handlers that check single partitions refuse in their own formats. When every replica is
		// stale, none of the operations that use those handlers may succeed.
		defer makeStale(nodes[1])()
		defer makeStale(nodes[2])()
		current.want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/k?r=1", "")
		current.want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys?keys=true", "")
		if err := current.backupJob().Backup(t.Context(), t.TempDir(), ""); err == nil {
			t.Error("a backup of stale replicas succeeded")
		}
	})
}

// sendMerge sends an object of partition 0 to another node's replica, as a coordinator does.
func (m *testNode) sendMerge(to *testNode) error {
	v, done := m.View(), make(chan error, 1)
	member, _ := v.Ring.Index(to.self.UUID)
	v.Replicas[member].Merge(quorum.Merge{
		Target:  quorum.Target{Name: ring.Key{Bucket: "b", Key: "k"}.Name(), N: 3, Ring: v.Ring.Version()},
		Encoded: newObject(1, 1, false).Append(nil), Budget: time.Second,
		Done: func(r quorum.WriteReply) { done <- r.Err },
	})
	return <-done
}

func TestPeerCalls(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(2)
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
			want       error // nil means any error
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

		if _, err := a.peers.Call(ctx, b.self.UUID, cluster.KindConsoleStatus, []byte("{")); err == nil || rpc.IsUnresponsive(err) {
			t.Errorf("a member that rejects a request, as an older version does, must count as responsive: %v", err)
		}

		env.net.Pause("10.0.0.2")
		current := a.View().Ring
		if i, _ := current.Index(b.self.UUID); a.monitor.Collector().Nodes(ctx, current).Nodes[i].Responsive {
			t.Error("an unresponsive member is reported as responsive")
		}
		short, stop := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer stop()
		start := time.Now()
		_, err := a.peers.CallNodeAt(short, "", b.self.Peer, cluster.KindBucketEmpty, bucket)
		if took := time.Since(start); err == nil || took > 310*time.Millisecond {
			t.Errorf("an unresponsive node with a timeout of 300 ms: %v after %v", err, took)
		}
		cancelable, cancelCall := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Millisecond, cancelCall)
		start = time.Now()
		_, err = a.peers.CallNodeAt(cancelable, "", b.self.Peer, cluster.KindBucketEmpty, bucket)
		if took := time.Since(start); !errors.Is(err, context.Canceled) || took > 110*time.Millisecond {
			t.Errorf("canceled after 100 ms: %v after %v", err, took)
		}
		env.net.Resume("10.0.0.2")
	})
}

// A node without a ring rejects the requests that only members may send, with exactly one response
// each.
func TestServeWithoutRing(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		n := env.start(env.config("n1", 1, 3))
		for _, kind := range []transport.Kind{0, transport.Kind(cluster.KindDocument), transport.Kind(cluster.KindDocumentPush), 16, 17, 18, 99} {
			responses := make(chan transport.Response, 2)
			n.endpoints.Serve(transport.Peer{}, transport.Request{Kind: kind, Payload: []byte("?")}, func(r transport.Response) { responses <- r })
			time.Sleep(time.Second)
			if len(responses) != 1 {
				t.Errorf("kind %d: %d responses", kind, len(responses))
			} else if r := <-responses; r.Status == transport.StatusOK {
				t.Errorf("kind %d was served", kind)
			}
		}
	})
}
