package clustertest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/nodetest"
)

// roamingSession is one session that chooses the node for each call.
type roamingSession struct {
	t        *testing.T
	exported string
}

func (r *roamingSession) at(m *nodetest.Node, do func(ctx context.Context, s *client.Session)) {
	c, err := client.New(client.Config{Endpoints: []string{m.Self().HTTP}, HTTPClient: m.Env.HTTP, Retries: -1})
	nodetest.Must(r.t, err)
	defer c.Close()
	s := c.Session()
	nodetest.Must(r.t, s.Import(r.exported))
	do(r.t.Context(), s)
	r.exported = s.Export()
}

// A client at r=1 and w=1 alternates between the two sides of a network partition. Each read returns the client's latest
// write or fails. After the partition has healed, every node returns that write.
func TestSessionAcrossNetworkPartition(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(4), "b", "k")
		key, one := client.Key{Bucket: "b", Key: "k"}, client.Quorum{R: "1", W: "1"}
		session, latest, served, refused := roamingSession{t: t}, 0, 0, 0
		write := func(ctx context.Context, s *client.Session) {
			latest++
			_, err := s.Put(ctx, key, client.Value{Body: []byte(strconv.Itoa(latest))}, client.PutOptions{Quorum: one, AddSibling: true})
			nodetest.Must(t, err)
		}
		read := func(ctx context.Context, s *client.Session) {
			got, err := s.Get(ctx, key, client.GetOptions{Quorum: one})
			if errors.Is(err, client.ErrSession) {
				refused++
				return
			}
			nodetest.Must(t, err)
			if served++; len(got.Values) != latest { // Each write remains as a sibling.
				t.Fatalf("a read returned %d of the session's %d writes", len(got.Values), latest)
			}
		}
		session.at(nodes[3], write) // This node is no owner, so it forwards the write.
		time.Sleep(time.Second)
		env.Net.Partition([]string{nodes[0].Host()}, []string{nodes[1].Host(), nodes[2].Host(), nodes[3].Host()})
		for _, writer := range []int{0, 1} {
			session.at(nodes[writer], write)
			session.at(nodes[1], read)
			session.at(nodes[0], read)
		}
		if served != 1 || refused != 3 { // After the second write, neither side has all writes.
			t.Errorf("during the partition, %d reads were served and %d refused; want 1 and 3", served, refused)
		}
		env.Net.HealAll()
		env.Await("a read after healing", func() bool { session.at(nodes[2], read); return served > 1 })
		env.Await("all connections", func() bool { return nodetest.AllConnected(nodes) })
		served = 0
		for _, m := range nodes {
			session.at(m, read)
		}
		if served != len(nodes) {
			t.Errorf("%d of %d nodes served the session after healing", served, len(nodes))
		}
		checkSessionRoutes(t, env, nodes)
	})
}

// checkSessionRoutes checks that every kind of write returns a token that a node without the write refuses. nodes is the
// preference list of the key k in bucket b.
func checkSessionRoutes(t *testing.T, env *nodetest.Env, nodes []*nodetest.Node) {
	const path = "/buckets/b/keys/k"
	plain := func(token string) []string {
		return []string{"Content-Type", "text/plain", nodetest.SessionHeader, token}
	}
	missing := nodes[0].Want(http.StatusNotFound, "GET", "/buckets/b/keys/none", "", nodetest.SessionHeader, "new").Header.Get(nodetest.SessionHeader)
	nodetest.WantContains(t, nodes[0].Want(http.StatusBadRequest, "GET", path, "", nodetest.SessionHeader, missing), "another key")
	nodetest.WantContains(t, nodes[0].Want(http.StatusBadRequest, "GET", path, "", nodetest.SessionHeader, ""), "corrupt")
	nodes[0].Want(http.StatusBadRequest, "PUT", "/buckets/b/keys/none", "v", "Content-Type", "text/plain", "X-Riak-Vclock", missing)
	if token := nodes[0].Want(http.StatusNotFound, "GET", "/buckets/b/keys/none", "").Header.Get(nodetest.SessionHeader); token != "" {
		t.Errorf("a request without a session got the token %q", token)
	}

	const linearizable = "/types/consistent/buckets/b/keys/k"
	before := nodes[0].Want(http.StatusNotFound, "GET", linearizable, "", nodetest.SessionHeader, "new").Header.Get(nodetest.SessionHeader)
	if after := nodes[0].Want(http.StatusNoContent, "PUT", linearizable, "v", plain(before)...).Header.Get(nodetest.SessionHeader); after == "" || after != before {
		t.Errorf("a write in a consistent type changed the token from %q to %q", before, after)
	}
	nodes[0].SetProps(http.StatusNoContent, "lww", `{"last_write_wins":true,"n_val":4}`)
	nodes[0].SetProps(http.StatusNoContent, "wide", `{"n_val":4}`)
	nodes[0].Want(http.StatusNoContent, "PUT", "/types/wide/props", `{"props":{"datatype":"set","n_val":4}}`, "Content-Type", "application/json")
	env.AwaitSettled(nodes...)

	stale, writer := nodes[0], nodes[3]
	env.Net.Partition([]string{stale.Host()}, []string{nodes[1].Host(), nodes[2].Host(), writer.Host()})
	env.Await("the failure detector", func() bool {
		return !writer.View().Alive[writer.RingIndexOf(stale)] && !stale.View().Alive[stale.RingIndexOf(writer)]
	})
	for _, tc := range []struct {
		method, path, body string
		headers            []string
		readStatus         int
	}{
		{"DELETE", path, "", nil, http.StatusNotFound},
		{"PUT", "/buckets/wide/keys/k", "v", []string{"Idempotency-Key", "x"}, http.StatusOK},
		{"POST", "/buckets/wide/counters/c", "1", nil, http.StatusOK},
		{"POST", "/types/wide/buckets/b/datatypes/k", `{"add":"v"}`, []string{"Content-Type", "application/json"}, http.StatusOK},
		{"DELETE", "/types/wide/buckets/b/keys/k", "", nil, http.StatusNotFound},
	} {
		token := writer.Want(http.StatusNoContent, tc.method, tc.path, tc.body, append(plain("new"), tc.headers...)...).Header.Get(nodetest.SessionHeader)
		nodetest.WantContains(t, writer.Want(tc.readStatus, "GET", tc.path+"?r=1", "", nodetest.SessionHeader, token), " session=")
		refusal := stale.Want(http.StatusServiceUnavailable, "GET", tc.path+"?r=1", "", nodetest.SessionHeader, token)
		if !strings.HasPrefix(refusal.Body, "session unsatisfied") || refusal.Header.Get("Retry-After") == "" {
			t.Errorf("after %s %s: %v", tc.method, tc.path, refusal)
		}
	}

	// With last write wins, a write replaces the session's earlier write, although its coordinator has never seen that write.
	const lww = "/buckets/lww/keys/k"
	first := writer.Want(http.StatusNoContent, "PUT", lww, "first", plain("new")...).Header.Get(nodetest.SessionHeader)
	second := stale.Want(http.StatusNoContent, "PUT", lww+"?w=1", "second", plain(first)...).Header.Get(nodetest.SessionHeader)
	nodetest.WantContains(t, stale.Want(http.StatusOK, "GET", lww+"?r=1", "", nodetest.SessionHeader, first+","+second), "second")

	session, bucket, opts := roamingSession{t: t}, client.Bucket{Name: "wide"}, client.BatchOptions{Quorum: client.Quorum{R: "1", W: "1"}}
	for _, step := range []struct {
		at   *nodetest.Node
		kind client.BatchKind
		want error
	}{{writer, client.BatchPut, nil}, {writer, client.BatchGet, nil}, {stale, client.BatchGet, client.ErrSession}} {
		session.at(step.at, func(ctx context.Context, s *client.Session) {
			op := client.BatchOp{Kind: step.kind, Key: "batch"}
			if step.kind == client.BatchPut {
				op.Value.Body = []byte("v")
			}

			results, err := s.BatchDo(ctx, bucket, []client.BatchOp{op}, opts)
			nodetest.Must(t, err)
			if !errors.Is(results[0].Err, step.want) {
				t.Errorf("%s in a batch: got %v, want %v", step.kind, results[0].Err, step.want)
			}
		})
	}
	// A line continues the session of the previous line with the same key.
	token := writer.Want(http.StatusOK, "GET", "/buckets/wide/keys/k", "", nodetest.SessionHeader, "new").Header.Get(nodetest.SessionHeader)
	lines := fmt.Sprintf(`{"op":"put","key":"k","value":"v","session":%q}`+"\n"+`{"op":"get","key":"k","session":"new"}`, token)
	nodetest.WantContains(t, stale.Want(http.StatusOK, "POST", "/buckets/wide/batch?r=1&w=1", lines, "Content-Type", "application/x-ndjson"), "session unsatisfied")
	env.Net.HealAll()
}
