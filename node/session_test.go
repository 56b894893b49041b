package node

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
)

const sessionHeader = "X-Cartwheel-Session"

// roamingSession is one session that chooses the node for each call.
type roamingSession struct {
	t        *testing.T
	exported string
}

func (r *roamingSession) at(m *testNode, do func(ctx context.Context, s *client.Session)) {
	c, err := client.New(client.Config{Endpoints: []string{m.Self().HTTP}, HTTPClient: m.env.http, Retries: -1})
	must(r.t, err)
	defer c.Close()
	s := c.Session()
	must(r.t, s.Import(r.exported))
	do(r.t.Context(), s)
	r.exported = s.Export()
}

// A client at r=1 and w=1 alternates between the two sides of a network partition. Each read returns the client's latest
// write or fails. After the partition has healed, every node returns that write.
func TestSessionAcrossNetworkPartition(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.inPreferenceOrder(env.startCluster(4), "b", "k")
		key, one := client.Key{Bucket: "b", Key: "k"}, client.Quorum{R: "1", W: "1"}
		session, latest, served, refused := roamingSession{t: t}, 0, 0, 0
		write := func(ctx context.Context, s *client.Session) {
			latest++
			_, err := s.Put(ctx, key, client.Value{Body: []byte(strconv.Itoa(latest))}, client.PutOptions{Quorum: one})
			must(t, err)
		}
		read := func(ctx context.Context, s *client.Session) {
			got, err := s.Get(ctx, key, client.GetOptions{Quorum: one})
			if errors.Is(err, client.ErrSession) {
				refused++
				return
			}
			must(t, err)
			if served++; len(got.Values) != latest { // The writes are blind, so each one remains as a sibling.
				t.Fatalf("a read returned %d of the session's %d writes", len(got.Values), latest)
			}
		}
		session.at(nodes[3], write) // This node is no owner, so it forwards the write.
		time.Sleep(time.Second)
		env.net.Partition([]string{hostOfNode(nodes[0])}, []string{hostOfNode(nodes[1]), hostOfNode(nodes[2]), hostOfNode(nodes[3])})
		for _, writer := range []int{0, 1} {
			session.at(nodes[writer], write)
			session.at(nodes[1], read)
			session.at(nodes[0], read)
		}
		if served != 1 || refused != 3 { // After the second write, neither side has all writes.
			t.Errorf("during the partition, %d reads were served and %d refused; want 1 and 3", served, refused)
		}
		env.net.HealAll()
		env.await("a read after healing", func() bool { session.at(nodes[2], read); return served > 1 })
		env.await("all connections", func() bool { return allConnected(nodes) })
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
func checkSessionRoutes(t *testing.T, env *testEnv, nodes []*testNode) {
	const path = "/buckets/b/keys/k"
	plain := func(token string) []string { return []string{"Content-Type", "text/plain", sessionHeader, token} }
	missing := nodes[0].want(http.StatusNotFound, "GET", "/buckets/b/keys/none", "", sessionHeader, "new").header.Get(sessionHeader)
	wantContains(t, nodes[0].want(http.StatusBadRequest, "GET", path, "", sessionHeader, missing), "another key")
	wantContains(t, nodes[0].want(http.StatusBadRequest, "GET", path, "", sessionHeader, ""), "corrupt")
	nodes[0].want(http.StatusBadRequest, "PUT", "/buckets/b/keys/none", "v", "Content-Type", "text/plain", "X-Riak-Vclock", missing)
	if token := nodes[0].want(http.StatusNotFound, "GET", "/buckets/b/keys/none", "").header.Get(sessionHeader); token != "" {
		t.Errorf("a request without a session got the token %q", token)
	}

	const linearizable = "/types/consistent/buckets/b/keys/k"
	before := nodes[0].want(http.StatusNotFound, "GET", linearizable, "", sessionHeader, "new").header.Get(sessionHeader)
	if after := nodes[0].want(http.StatusNoContent, "PUT", linearizable, "v", plain(before)...).header.Get(sessionHeader); after == "" || after != before {
		t.Errorf("a write in a consistent type changed the token from %q to %q", before, after)
	}
	nodes[0].setProps(http.StatusNoContent, "lww", `{"last_write_wins":true,"n_val":4}`)
	nodes[0].setProps(http.StatusNoContent, "wide", `{"n_val":4}`)
	nodes[0].want(http.StatusNoContent, "PUT", "/types/wide/props", `{"props":{"datatype":"set","n_val":4}}`, "Content-Type", "application/json")
	env.awaitSettled(nodes...)

	stale, writer := nodes[0], nodes[3]
	env.net.Partition([]string{hostOfNode(stale)}, []string{hostOfNode(nodes[1]), hostOfNode(nodes[2]), hostOfNode(writer)})
	env.await("the failure detector", func() bool {
		return !writer.View().Alive[writer.ringIndexOf(stale)] && !stale.View().Alive[stale.ringIndexOf(writer)]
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
		token := writer.want(http.StatusNoContent, tc.method, tc.path, tc.body, append(plain("new"), tc.headers...)...).header.Get(sessionHeader)
		wantContains(t, writer.want(tc.readStatus, "GET", tc.path+"?r=1", "", sessionHeader, token), " session=")
		refusal := stale.want(http.StatusServiceUnavailable, "GET", tc.path+"?r=1", "", sessionHeader, token)
		if !strings.HasPrefix(refusal.body, "session unsatisfied") || refusal.header.Get("Retry-After") == "" {
			t.Errorf("after %s %s: %v", tc.method, tc.path, refusal)
		}
	}

	// With last write wins, a write replaces the session's earlier write, although its coordinator has never seen that write.
	const lww = "/buckets/lww/keys/k"
	first := writer.want(http.StatusNoContent, "PUT", lww, "first", plain("new")...).header.Get(sessionHeader)
	second := stale.want(http.StatusNoContent, "PUT", lww+"?w=1", "second", plain(first)...).header.Get(sessionHeader)
	wantContains(t, stale.want(http.StatusOK, "GET", lww+"?r=1", "", sessionHeader, first+","+second), "second")

	session, bucket, opts := roamingSession{t: t}, client.Bucket{Name: "wide"}, client.BatchOptions{Quorum: client.Quorum{R: "1", W: "1"}}
	for _, step := range []struct {
		at   *testNode
		kind client.BatchKind
		want error
	}{{writer, client.BatchPut, nil}, {writer, client.BatchGet, nil}, {stale, client.BatchGet, client.ErrSession}} {
		session.at(step.at, func(ctx context.Context, s *client.Session) {
			results, err := s.BatchDo(ctx, bucket, []client.BatchOp{{Kind: step.kind, Key: "batch"}}, opts)
			if must(t, err); !errors.Is(results[0].Err, step.want) {
				t.Errorf("%s in a batch: got %v, want %v", step.kind, results[0].Err, step.want)
			}
		})
	}
	// A line continues the session of the previous line with the same key.
	token := writer.want(http.StatusOK, "GET", "/buckets/wide/keys/k", "", sessionHeader, "new").header.Get(sessionHeader)
	lines := fmt.Sprintf(`{"op":"put","key":"k","value":"v","session":%q}`+"\n"+`{"op":"get","key":"k","session":"new"}`, token)
	wantContains(t, stale.want(http.StatusOK, "POST", "/buckets/wide/batch?r=1&w=1", lines, "Content-Type", "application/x-ndjson"), "session unsatisfied")
	env.net.HealAll()
}

// checkSessions compares the responses to requests with a session against the OpenAPI document.
func (d *apiDriver) checkSessions() {
	const path = "/buckets/sessions/keys/k"
	d.send(http.StatusNotFound, "GET", path, "", sessionHeader, "new")
	d.send(http.StatusNoContent, "PUT", path, "v", sessionHeader, "new", "Content-Type", "text/plain")
	d.send(http.StatusOK, "GET", path, "", sessionHeader, "new")
	d.send(http.StatusBadRequest, "GET", path+"?r=9", "", sessionHeader, "new")
	d.send(http.StatusNoContent, "DELETE", path, "", sessionHeader, "new")
	d.send(http.StatusOK, "POST", "/buckets/sessions/batch", `{"op":"get","key":"k"}`, sessionHeader, "new", "Content-Type", "application/x-ndjson")
}
