package client_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
)

var isolatedNode = statusNode(503, "R-value unsatisfied: 1/2\n")

// returningNode is unresponsive until hasReturned is set.
func returningNode(name string, hasReturned *atomic.Bool) func(*requestLog) http.HandlerFunc {
	return func(l *requestLog) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if hasReturned.Load() {
				healthyNode(name)(l)(w, r)
			} else {
				hangHandler(l, name)(w, r)
			}
		}
	}
}

// Only the first call meets the dead node, in its last attempt. After an idle time, the next call
// finds that the node has returned.
func TestCallsSkipADeadNodeUntilItReturns(t *testing.T) {
	for name := range sampleCalls(nil) {
		for _, hedgeAfter := range []time.Duration{0, 10 * time.Millisecond} {
			var hasReturned atomic.Bool
			all := nodes{"a": isolatedNode("a"), "b": isolatedNode("b"), "c": isolatedNode("c"), "d": returningNode("d", &hasReturned)}
			withCluster(t, client.Config{HedgeAfter: hedgeAfter}, all, func(t *testing.T, c *client.Client, l *requestLog) {
				call := sampleCalls(c)[name]
				for i := range 10 {
					start := time.Now()
					err := call(t.Context())
					if !strings.Contains(fmt.Sprint(err), "R-value unsatisfied") || time.Since(start) > 2*time.Second {
						t.Errorf("%s %d: %v after %v", name, i, err, time.Since(start))
					}
					time.Sleep(time.Duration(i) * time.Second)
				}
				if seen, _ := l.drain(); strings.Count(seen, "d") != 1 {
					t.Errorf("%s: seen by %s", name, seen)
				}

				hasReturned.Store(true)
				if err := call(t.Context()); err != nil {
					t.Errorf("%s after the return: %v", name, err)
				}
			})
		}
	}
}

func TestCallFindsTheOnlyNodeThatHasReturned(t *testing.T) {
	for _, returning := range strings.Fields("a b c d e") {
		var hasReturned atomic.Bool
		all := nodes{}
		for _, name := range strings.Fields("a b c d e") {
			all[name] = unresponsiveNode(name)
		}
		all[returning] = returningNode(returning, &hasReturned)

		withCluster(t, client.Config{}, all, func(t *testing.T, c *client.Client, l *requestLog) {
			put := sampleCalls(c)["put"]
			for range 2 {
				if put(t.Context()) == nil {
					t.Fatal("a put has succeeded without a node")
				}
			}
			time.Sleep(time.Minute)
			l.drain()

			hasReturned.Store(true)
			err := put(t.Context())
			if seen, _ := l.drain(); err != nil || len(strings.Fields(seen)) > 2 {
				t.Errorf("after the return of %s: %v, seen by %s", returning, err, seen)
			}
		})
	}
}

func TestRingAwareClientProbesItsEndpointsWhenAMemberIsDown(t *testing.T) {
	entry := func(l *requestLog) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/cluster/routes" {
				isolatedNode("a")(l)(w, r)
				return
			}
			fmt.Fprint(w, `{"ring_version":1,"members":[{"name":"b","id":"1","http":"`+ownerAddr+`","up":false}],"owners":[[0]]}`)
		}
	}

	all := nodes{"a": entry, "b": unresponsiveNode("b")}
	withCluster(t, client.Config{RingAware: true}, all, func(t *testing.T, c *client.Client, l *requestLog) {
		c.Coordinator(key)
		time.Sleep(2 * time.Second) // The probe times out.
		synctest.Wait()

		err := sampleCalls(c)["list"](t.Context())
		if seen, _ := l.drain(); seen != "a" {
			t.Errorf("%v, seen by %s", err, seen)
		}
	})
}
