package clustertest

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
	"cartwheel/ring"
	"cartwheel/storage"
)

// hearOwners lets a node hear from all owners of the key k, so that it forwards its next writes without a ping.
func hearOwners(via *nodetest.Node) {
	resp, err := via.Request("GET", "/v1/buckets/b/keys/k?r=all&pr=all", "")
	if err != nil || resp.Status >= 500 {
		via.Env.T.Fatalf("%s cannot read all owners: %v, %v", via.Config.Name, resp, err)
	}
}

// One request gets two dots, because the first owner is unresponsive and the write is forwarded to
// a second owner. The first owner comes back after the client has replaced or deleted the value.
// The old value must not reappear.
func TestWriteWithTwoDotsStaysReplaced(t *testing.T) {
	longtest.LeaveToCheck(t, "TestRepeatFindsAWriteThatItsKeyHasForgotten also repeats forwarded writes")
	longtest.Heavy(t)
	faults := map[string]func(env *nodetest.Env, owner string, others []string){
		"paused": func(env *nodetest.Env, owner string, _ []string) { env.Net.Pause(owner) },
		"responses are lost": func(env *nodetest.Env, owner string, others []string) {
			for _, to := range others {
				env.Net.Cut(owner, to)
			}
		},
	}
	for how, inject := range faults {
		for _, c := range []struct {
			what    string
			replace bool
			props   string
			headers []string
			later   int // additional writes before the first owner comes back
			restart bool
		}{
			{what: "deleted"},
			{what: "replaced", replace: true},
			{what: "replaced where the last write wins", replace: true, props: `{"allow_mult":false}`},
			{what: "deleted, under an Idempotency-Key", headers: []string{"Idempotency-Key", "x1"}},
			{what: "replaced, under a request id", replace: true, headers: []string{"X-Cartwheel-Request-Id", fmt.Sprintf("%032d", 7)}},
			{what: "replaced a hundred times", replace: true, later: 100},
			{what: "replaced, and all others restarted", replace: true, restart: true},
		} {
			t.Run(how+", "+c.what, func(t *testing.T) {
				nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
					nodes := env.StartCluster(5)
					if c.props != "" {
						nodes[0].SetProps(http.StatusNoContent, "b", c.props)
					}
					const path = "/buckets/b/keys/k"
					plain := []string{"Content-Type", "text/plain"}
					list := nodetest.PreferenceIndices(nodes, ring.Key{Type: ring.DefaultType, Bucket: "b", Key: "k"})
					unresponsive, second, nonOwner := nodes[list[0]].Host(), nodes[list[1]], nodes[list[4]]
					var others []string
					for _, i := range list[1:] {
						others = append(others, nodes[i].Host())
					}
					staged.ForwardOnce(nonOwner, path)
					inject(env, unresponsive, others)
					nonOwner.Want(http.StatusNoContent, "PUT", path, "v0", append(c.headers, plain...)...)
					read := second.Want(http.StatusOK, "GET", path, "")
					if c.replace {
						for i := range 1 + c.later {
							second.Want(http.StatusNoContent, "PUT", path, fmt.Sprint("v", i+1), append(plain, "X-Riak-Vclock", read.Header.Get("X-Riak-Vclock"))...)
							read = second.Want(http.StatusOK, "GET", path, "")
						}
					} else {
						second.Want(http.StatusNoContent, "DELETE", path, "", "X-Riak-Vclock", read.Header.Get("X-Riak-Vclock"))
					}
					if c.restart {
						for _, i := range list[1:] {
							nodes[i].Stop()
							env.Restart(nodes, i)
						}
					}
					env.Net.Resume(unresponsive)
					env.Net.HealAll()
					env.Await("all nodes to reconnect", func() bool { return nodetest.AllConnected(nodes) })
					time.Sleep(30 * time.Second)
					after, err := nodes[list[1]].Request("GET", path+"?r=all", "")
					want := fmt.Sprint("v", 1+c.later)
					switch {
					case err != nil:
						t.Error(err)
					case c.replace && (after.Status != http.StatusOK || after.Body != want):
						t.Errorf("v0 was replaced, %s is the last value, and now: %v", want, after)
					case !c.replace && after.Status != http.StatusNotFound:
						t.Errorf("v0 was deleted, and now: %v", after)
					}
				})
			})
		}
	}
}

// The first owner stores a forwarded write, but its response is lost. Before the write is forwarded
// to the second owner, the key gets more writes than its vector clock keeps request markers for.
func TestForwardedAgainToABusyKey(t *testing.T) {
	for _, props := range []string{`{}`, `{"allow_mult":false}`} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			nodes := env.StartCluster(5)
			nodes[0].SetProps(http.StatusNoContent, "b", props)
			const path = "/buckets/b/keys/k"
			list := nodetest.PreferenceIndices(nodes, ring.Key{Type: ring.DefaultType, Bucket: "b", Key: "k"})
			first, other, nonOwner := nodes[list[0]], nodes[list[3]], nodes[list[4]]
			staged.ForwardOnce(nonOwner, path)
			env.Net.Cut(first.Host(), nonOwner.Host())
			done := make(chan struct{})
			go func() { defer close(done); nonOwner.Put("k", "v0") }()
			time.Sleep(50 * time.Millisecond)
			other.Get("k", "v0")
			for i := range 30 {
				other.Overwrite(path, fmt.Sprint("v", i+1))
			}
			<-done
			env.Net.HealAll()
			if resp, err := other.Request("GET", path+"?r=all", ""); err != nil || resp.Body != "v30" {
				t.Errorf("%s: %v, %v", props, resp, err)
			}
		})
	}
}

// A write that a non-owner forwards is normally sent only once. Marking all such writes as retries
// would add more than a kilobyte to each object, and would evict the markers of real retries.
func TestForwardedWritesLeaveFewRequestMarkers(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(5)
		const path = "/buckets/b/keys/k"
		k := ring.Key{Type: ring.DefaultType, Bucket: "b", Key: "k"}
		list := nodetest.PreferenceIndices(nodes, k)
		owner, nonOwner := nodes[list[0]], nodes[list[4]]
		context := ""
		for i := range 30 {
			nonOwner.Want(http.StatusNoContent, "PUT", path, fmt.Sprint(i), "Content-Type", "text/plain", "X-Riak-Vclock", context)
			context = nonOwner.Want(http.StatusOK, "GET", path, "").Header.Get("X-Riak-Vclock")
		}
		o, err := owner.Store.Get(storage.Key{Partition: owner.View().Ring.Partition(k.Name()), Name: k.Name()})
		marks := 0
		for _, d := range o.Clock {
			if d.IsMark() {
				marks++
			}
		}
		if err != nil || marks > 16 {
			t.Errorf("%d marks in an object of %d bytes, %v", marks, o.Size(), err)
		}
	})
}
