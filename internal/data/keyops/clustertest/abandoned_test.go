package clustertest

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
	"cartwheel/node"
	"cartwheel/storage"
)

func connect(m *nodetest.Node) net.Conn {
	conn, err := m.Env.Net.Host("curl").Dial(m.Env.T.Context(), m.Self().HTTP)
	nodetest.Must(m.Env.T, err)
	return conn
}

// sendCall writes the request to a connection, and does not wait for the response.
func sendCall(c staged.Call, t *testing.T, conn net.Conn) net.Conn {
	_, err := fmt.Fprintf(conn, "%s /v1%s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s",
		c.Method, c.Path, len(c.Body), c.Body)
	nodetest.Must(t, err)
	return conn
}

// abandonedCase is a key that gets a first write, an abandoned write that would undo the last write, and the last write.
type abandonedCase struct {
	first, abandoned, last staged.Call
	read, want             string // want is a part of the response, or "" for 404
}

func plainCase(key string) abandonedCase {
	return abandonedCase{staged.NewCall("PUT", key, "1"), staged.NewCall("PUT", key, "2"), staged.NewCall("PUT", key, "3"), key, "3"}
}

func abandonedCases() map[string]abandonedCase {
	const key, set = "/buckets/b/keys/", "/types/sets/buckets/b/datatypes/k"
	cases := map[string]abandonedCase{
		"put": plainCase(key + "put"), "last write wins": plainCase("/buckets/lww/keys/k"),
		"linearizable": plainCase("/types/consistent/buckets/b/keys/k"),
		"removal":      {staged.NewCall("POST", set, `{"add":"tea"}`), staged.NewCall("POST", set, `{"remove":"tea"}`), staged.NewCall("POST", set, `{"add":"tea"}`), set, `["tea"]`},
	}
	deleted, deletes, batch := plainCase(key+"deleted"), plainCase(key+"deletes"), plainCase(key+"batch")
	deleted.last, deleted.want = staged.NewCall("DELETE", deleted.read, ""), ""
	deletes.abandoned = staged.NewCall("DELETE", deletes.read, "")
	batch.abandoned = staged.NewCall("POST", "/buckets/b/batch", `{"op":"put","key":"batch","json":2}`+"\n")
	cases["put before a delete"], cases["delete"], cases["batch"] = deleted, deletes, batch
	return cases
}

// runAbandoned sends the abandoned writes to a node during a fault, gives up after patience, and sends the last writes to
// another node. The fault ends afterwards.
func runAbandoned(env *nodetest.Env, nodes []*nodetest.Node, first, other *nodetest.Node, patience time.Duration, fault func() (end func())) {
	cases := abandonedCases()
	other.SetProps(204, "lww", `{"allow_mult":false}`)
	for _, c := range cases {
		c.first.WantSuccess(first)
	}
	env.AwaitMetadata(nodes)
	time.Sleep(15 * time.Second) // The nodes forget the slow calls of their start.
	conns := map[string]net.Conn{}
	for name := range cases {
		conns[name] = connect(first)
	}
	end := fault()
	for name, c := range cases {
		sendCall(c.abandoned, env.T, conns[name])
	}
	time.Sleep(patience)
	for _, conn := range conns {
		nodetest.Must(env.T, conn.Close())
	}
	for _, c := range cases {
		c.last.WantSuccess(other)
	}
	end()
	time.Sleep(10 * time.Second) // Nothing may happen.
	for name, c := range cases {
		all, status := "?r=all", 200
		if c.want == "" {
			status = 404
		} else if name == "linearizable" {
			all = ""
		}
		if got := other.Want(status, "GET", "/v1"+c.read+all, "").Body; !strings.Contains(got, c.want) {
			env.T.Errorf("%s: the key has %s, want %s", name, got, c.want)
		}
	}
}

func TestAbandonedWriteAtAPausedNode(t *testing.T) {
	longtest.Heavy(t)
	for name, position := range map[string]int{"owner": 0, "other node": 3} {
		for _, withoutFastPath := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", without the fast path: ", withoutFastPath), func(t *testing.T) {
				nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
					nodes := staged.StartInOrder(env, 4, `{}`, func(cfg *node.Config) { cfg.NoLeanHTTP = withoutFastPath })
					paused := nodes[position]
					runAbandoned(env, nodes, paused, nodes[1], 300*time.Millisecond, func() func() {
						env.Net.Pause(paused.Host())
						return func() { env.Net.Resume(paused.Host()) }
					})
				})
			})
		}
	}
}

// The network delays only what the forwarding node sends to the first owner, so no owner notices an interruption.
func TestAbandonedWriteIsForwardedLate(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := staged.StartInOrder(env, 4, `{"sloppy_quorum":false}`)
		runAbandoned(env, nodes, nodes[3], nodes[1], 300*time.Millisecond, func() func() {
			hearOwners(nodes[3])
			env.Net.Cut(nodes[3].Host(), nodes[0].Host())
			return func() {
				time.Sleep(time.Second) // A forwarded write can outlive its client by one lease.
				env.Net.HealAll()
			}
		})
	})
}

// A suspend stops every clock except the wall clock, and the forwarded write waits for only a moment by the other clocks.
func TestForwardedWriteExpiresDuringASuspend(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		clocks := nodetest.ClockOffsets{}
		nodes, c := staged.StartInOrder(env, 4, `{"allow_mult":false}`, clocks.Attach), plainCase("/buckets/b/keys/k?r=1&w=1&dw=1")
		c.first.WantSuccess(nodes[3])
		time.Sleep(15 * time.Second) // The nodes forget the slow calls of their start.
		hearOwners(nodes[3])
		env.Net.Pause(nodes[0].Host())
		conn := connect(nodes[3]) // Without /v1, no read shows the node that the first owner is unresponsive.
		fmt.Fprint(conn, "PUT /buckets/b/keys/k HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 1\r\n\r\n2")
		time.Sleep(400 * time.Millisecond)
		nodetest.Must(t, conn.Close())
		c.last.WantSuccess(nodes[1])
		clocks.Set(time.Minute, nodes[0])
		env.Net.Resume(nodes[0].Host())
		time.Sleep(10 * time.Second) // Nothing may happen.
		if got := nodes[1].Want(200, "GET", "/v1/buckets/b/keys/k?r=all", "").Body; got != "3" {
			t.Errorf("the key has %s, want 3", got)
		}
		c.first.WantSuccess(nodes[3]) // The forwarding node learns the owner's new time.
	})
}

func delayAllLinks(env *nodetest.Env, nodes []*nodetest.Node, delay time.Duration) {
	for _, a := range nodes {
		for _, b := range nodes {
			env.Net.SetLink(a.Host(), b.Host(), memnet.Link{Delay: delay})
		}
	}
}

// A client that closes right after its request has not given up, however long the write takes.
func TestPromptCloseKeepsItsWrite(t *testing.T) {
	longtest.Heavy(t)
	for _, withoutFastPath := range []bool{false, true} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			nodes := staged.StartInOrder(env, 4, `{}`, func(cfg *node.Config) { cfg.NoLeanHTTP = withoutFastPath })
			delayAllLinks(env, nodes, 200*time.Millisecond)
			wantStored := func(m *nodetest.Node, query string) {
				key := "/buckets/b/keys/" + m.Config.Name
				nodetest.Must(t, sendCall(staged.NewCall("PUT", key+query, `"stored"`), t, connect(m)).Close())
				halfClose(t, sendCall(staged.NewCall("PUT", key+"-half"+query, "1"), t, connect(m)), 1)
				m.AwaitText("/v1"+key+"?r=1", `"stored"`)
			}
			wantStored(nodes[0], "")
			wantStored(nodes[3], "")

			pipeline := connect(nodes[0]) // Its last request arrives while the node is busy with the first.
			for i, pause := range []time.Duration{0, 10 * time.Millisecond, 400 * time.Millisecond} {
				time.Sleep(pause)
				sendCall(staged.NewCall("PUT", fmt.Sprint("/buckets/b/keys/k", i), "1"), t, pipeline)
			}
			halfClose(t, pipeline, 3)

			env.CutApart(nodes[1:2], []*nodetest.Node{nodes[0], nodes[2], nodes[3]})
			wantStored(nodes[1], "?r=1&w=1&dw=1")
			env.Net.HealAll()
			env.AwaitUp(nodes...)
			halfClose(t, sendCall(staged.NewCall("PUT", "/buckets/b/keys/healed?r=1&w=1&dw=1", "1"), t, connect(nodes[1])), 1)
		})
	}
}

// halfClose closes the sending side of a connection, and expects a 204 for each of its requests.
func halfClose(t *testing.T, conn net.Conn, requests int) {
	t.Helper()
	defer conn.Close()
	nodetest.Must(t, conn.(interface{ CloseWrite() error }).CloseWrite())
	for responses := bufio.NewReader(conn); requests > 0; requests-- {
		if resp, err := http.ReadResponse(responses, nil); err != nil || resp.StatusCode != 204 {
			t.Fatalf("a half-closed PUT got %v, %v", resp, err)
		}
	}
}

// The round trip is longer than the usual lease.
func TestWriteIsForwardedOverASlowLink(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := staged.StartInOrder(env, 4, `{"sloppy_quorum":false}`)
		for _, owner := range nodes[:3] {
			delayAllLinks(env, []*nodetest.Node{owner, nodes[3]}, 600*time.Millisecond)
		}
		for range 3 {
			nodes[3].Want(204, "PUT", "/buckets/b/keys/k", "1", "Content-Type", "application/json")
		}
	})
}

// An owner stores a forwarded put and is then cut off, so the put gets a second dot. A proxy gives every later write an id.
func TestUnnumberedIDsDisplaceNoRetry(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const path = "/v1/buckets/b/keys/k"
		nodes := staged.StartInOrder(env, 5, `{}`)
		isolated, via := nodes[0], nodes[4]
		via.Put("warm-up", "1")
		context := via.Want(404, "GET", path, "").Header.Get("X-Cartwheel-Context")
		time.Sleep(15 * time.Second) // The nodes forget the slow calls of their start.
		hearOwners(via)
		for _, m := range nodes[1:] {
			env.Net.Cut(isolated.Host(), m.Host())
		}
		via.Want(204, "PUT", path, "old", "X-Cartwheel-Context", context)
		if isolated.LocalObject("k").Missing() {
			t.Fatal("the first owner has no copy of the put")
		}
		env.CutApart(nodes[:1], nodes[1:])
		for id := 1; id <= 70; id++ {
			via.Want(204, "PUT", path, "new", "X-Cartwheel-Request-Id", fmt.Sprintf("%032x", id))
		}
		via.Want(204, "DELETE", path, "")
		env.Net.HealAll()
		env.AwaitUp(nodes...)
		env.AwaitReplicasEqual(nodes, []string{"k"})
		via.Want(404, "GET", path+"?r=all", "")
	})
}

func TestExpiredFirstValueIsReapedDespiteItsRequestID(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1, nodetest.FastReaping, func(cfg *node.Config) { cfg.Durability = storage.OS })
		put := func(key string, headers ...string) {
			nodes[0].Want(204, "PUT", "/v1/buckets/b/keys/"+key+"?ttl=1", "1", headers...)
		}
		put("numbered", staged.NumberedAttempt(1, 1)...)
		put("unnumbered", "X-Cartwheel-Request-Id", fmt.Sprintf("%032x", 2))
		put("idempotent", "Idempotency-Key", "event-1")
		put("overwritten", staged.NumberedAttempt(3, 1)...)
		put("overwritten", staged.NumberedAttempt(4, 1)...)
		env.AwaitReaped(nodes, "numbered", "unnumbered")
		time.Sleep(nodetest.ReapWait)
		for _, key := range []string{"idempotent", "overwritten"} {
			if nodes[0].LocalObject(key).Missing() {
				t.Errorf("the key %s was reaped, although a replay must be recognised for a day", key)
			}
		}
	})
}

func TestPeerCallsOfAPut(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := staged.StartInOrder(env, 3, `{}`)[0]
		for _, test := range []struct {
			path    string
			headers func(id int) []string
			want    uint64
		}{
			{"/buckets/b/keys/k", func(int) []string { return []string{"Content-Type", "text/plain"} }, 2},
			{"/v1/buckets/b/keys/k", func(int) []string { return nil }, 3},
			{"/v1/buckets/b/keys/k", staged.FirstAttempt, 3},
		} {
			var counts []uint64
			for id := range 3 {
				time.Sleep(1370 * time.Millisecond) // The replicas become equal.
				before := m.Transport.Stats().Calls
				m.Want(204, "PUT", test.path, "1", test.headers(1+id)...)
				counts = append(counts, m.Transport.Stats().Calls-before)
			}

			// Background calls start at random times, so they can coincide with one of the puts.
			if slices.Sort(counts); counts[0] != test.want || counts[1] != test.want {
				t.Errorf("PUTs of %s with %q made %d calls, want %d", test.path, test.headers(1), counts, test.want)
			}
		}
	})
}
