package node_test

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
	"cartwheel/internal/nodeparts"
	"cartwheel/internal/repair/reap"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// declaredKinds returns the message kinds that internal/cluster/kind.go declares, by name.
func declaredKinds(t *testing.T) map[string]cluster.Kind {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "../internal/cluster/kind.go", nil, 0)
	nodetest.Must(t, err)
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
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		n, err := node.New(env.Config("n1", 1, 1))
		nodetest.Must(t, err)
		defer func() { nodetest.Must(t, n.Close()) }()
		names := map[cluster.Kind]string{}
		for name, kind := range kinds {
			if other := names[kind]; other != "" {
				t.Errorf("%s and %s have the same number", name, other)
			}
			names[kind] = name
			access, _, ok := n.Endpoints().Lookup(kind)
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
	sending := []cluster.Kind{cluster.KindTransfer, cluster.KindRestoreTransfer, cluster.KindSortedTransfer, cluster.KindMerge}
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, func(c *node.Config) { c.Partitions = 1 })
		nodes[0].Put("k", "v")
		for _, m := range nodes {
			m.ReapEpochs.RecordStoreEpoch(1)
			m.ReapEpochs.Observe(1)
		}
		makeStale := func(m *nodetest.Node) (release func()) {
			hold := m.Grace.Hold() // keeps revalidation from finishing
			m.Recovery.MarkReverted([]uint16{0}, false)
			return hold.Release
		}
		stale, current := nodes[0], nodes[1]
		defer makeStale(stale)()

		for name, kind := range kinds {
			var err error
			switch _, data, _ := stale.Endpoints().Lookup(kind); {
			case data == rpc.ServesObjects || slices.Contains(serving, kind):
				_, err = current.Peers.Call(t.Context(), stale.Self().UUID, kind, nil)
			case kind == cluster.KindMerge:
				err = sendMerge(stale, current)
			case data == rpc.SendsObjects || slices.Contains(sending, kind):
				_, err = stale.Peers.Call(t.Context(), current.Self().UUID, kind, nil)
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
		current.Want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/k?r=1", "")
		current.Want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys?keys=true", "")
		if err := current.BackupJob().Backup(t.Context(), t.TempDir(), ""); err == nil {
			t.Error("a backup of stale replicas succeeded")
		}
	})
}

// sendMerge sends an object of partition 0 to another node's replica, as a coordinator does.
func sendMerge(m *nodetest.Node, to *nodetest.Node) error {
	v, done := m.View(), make(chan error, 1)
	member, _ := v.Ring.Index(to.Self().UUID)
	v.Replicas[member].Merge(quorum.Merge{
		Target:  quorum.Target{Name: ring.Key{Bucket: "b", Key: "k"}.Name(), N: 3, Ring: v.Ring.Version()},
		Encoded: nodetest.NewObject(1, 1, false).Append(nil), Budget: time.Second,
		Done: func(r quorum.WriteReply) { done <- r.Err },
	})
	return <-done
}

func TestPeerCalls(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(2)
		a, b := nodes[0].Node, nodes[1].Node
		bucket := []byte(ring.Key{Bucket: "b"}.Name())
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if got, err := nodeparts.Of(a).Peers.CallNodeAt(ctx, b.Self().UUID, b.Self().Peer, cluster.KindBucketEmpty, bucket); err != nil || string(got) != "\x01" {
			t.Errorf("an empty bucket: %q, %v", got, err)
		}
		nodes[0].Put("k", "v")
		if got, err := nodeparts.Of(a).Peers.CallNodeAt(ctx, "", b.Self().Peer, cluster.KindBucketEmpty, bucket); err != nil || string(got) != "\x00" {
			t.Errorf("a bucket with an object: %q, %v", got, err)
		}
		for name, c := range map[string]struct {
			uuid, addr string
			kind       cluster.Kind
			payload    string
			want       error // nil means any error
		}{
			"another node at the address": {"somebody", b.Self().Peer, cluster.KindBucketEmpty, string(bucket), transport.ErrWrongNode},
			"this node itself":            {"", a.Self().Peer, cluster.KindBucketEmpty, string(bucket), cluster.ErrSelf},
			"nobody":                      {"", "10.0.0.77:7000", cluster.KindBucketEmpty, string(bucket), transport.ErrUnreachable},
			"not a bucket":                {"", b.Self().Peer, cluster.KindBucketEmpty, "?", nil},
			"a key":                       {"", b.Self().Peer, cluster.KindBucketEmpty, ring.Key{Bucket: "b", Key: "k"}.Name(), nil},
			"all buckets":                 {"", b.Self().Peer, cluster.KindBucketEmpty, "", nil},
			"no such kind":                {"", b.Self().Peer, 15, "", nil},
			"no such kind, replica's":     {"", b.Self().Peer, 99, "", nil},
			"no such document":            {"", b.Self().Peer, cluster.KindDocument, "?", nil},
		} {
			if got, err := nodeparts.Of(a).Peers.CallNodeAt(ctx, c.uuid, c.addr, c.kind, []byte(c.payload)); err == nil || c.want != nil && !errors.Is(err, c.want) {
				t.Errorf("%s: %q, %v; want %v", name, got, err, c.want)
			}
		}

		if _, err := nodeparts.Of(a).Peers.Call(ctx, b.Self().UUID, cluster.KindConsoleStatus, []byte("{")); err == nil || rpc.IsUnresponsive(err) {
			t.Errorf("a member that rejects a request, as an older version does, must count as responsive: %v", err)
		}

		env.Net.Pause("10.0.0.2")
		current := a.View().Ring
		if i, _ := current.Index(b.Self().UUID); nodeparts.Of(a).Monitor.Collector().Nodes(ctx, current).Nodes[i].Responsive {
			t.Error("an unresponsive member is reported as responsive")
		}
		short, stop := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer stop()
		start := time.Now()
		_, err := nodeparts.Of(a).Peers.CallNodeAt(short, "", b.Self().Peer, cluster.KindBucketEmpty, bucket)
		if took := time.Since(start); err == nil || took > 310*time.Millisecond {
			t.Errorf("an unresponsive node with a timeout of 300 ms: %v after %v", err, took)
		}
		cancelable, cancelCall := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Millisecond, cancelCall)
		start = time.Now()
		_, err = nodeparts.Of(a).Peers.CallNodeAt(cancelable, "", b.Self().Peer, cluster.KindBucketEmpty, bucket)
		if took := time.Since(start); !errors.Is(err, context.Canceled) || took > 110*time.Millisecond {
			t.Errorf("canceled after 100 ms: %v after %v", err, took)
		}
		env.Net.Resume("10.0.0.2")
	})
}

// A node without a ring rejects the requests that only members may send, with exactly one response
// each.
func TestServeWithoutRing(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		n := env.Start(env.Config("n1", 1, 3))
		for _, kind := range []transport.Kind{0, transport.Kind(cluster.KindDocument), transport.Kind(cluster.KindDocumentPush), 16, 17, 18, 99} {
			responses := make(chan transport.Response, 2)
			n.Endpoints().Serve(transport.Peer{}, transport.Request{Kind: kind, Payload: []byte("?")}, func(r transport.Response) { responses <- r })
			time.Sleep(time.Second)
			if len(responses) != 1 {
				t.Errorf("kind %d: %d responses", kind, len(responses))
			} else if r := <-responses; r.Status == transport.StatusOK {
				t.Errorf("kind %d was served", kind)
			}
		}
	})
}
