package load

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"cartwheel/client"
)

// The owners of all keys are m1 to m4. The address of m3 leads to another cluster, and m4 is unreachable.
func TestRouting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		hosts, ringVersion := map[string]bool{}, 1
		nodes := newFakeNodes(func(_ int, r request) reply {
			if r.URL.Path == "/cluster/identity" {
				return reply{raw: fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: 13\r\n\r\n{\"id\":%q}", r.Host)}
			}
			mu.Lock()
			defer mu.Unlock()
			hosts[r.Host] = true
			return reply{raw: fmt.Sprintf("HTTP/1.1 204 No Content\r\nX-Cartwheel-Receipt: n=4 ring=%d\r\n\r\n", ringVersion)}
		})
		nodes.down["m4:1"] = true
		routes := &client.Routes{RingVersion: 1, Owners: [][]int{{0, 1, 2, 3}}}
		for _, host := range []string{"m1:1", "m2:1", "m3:1", "m4:1"} {
			routes.Members = append(routes.Members, client.RouteMember{ID: host, HTTP: host, Up: true})
		}
		routes.Members[2].ID = "another"
		ctx, cancel := context.WithCancel(t.Context())
		defer nodes.wg.Wait()
		defer cancel()
		access := nodes.loadConfig(t, "put", 1, 0).Access
		access.Routing = access.NewRouting(ctx, routes)
		expect := func(what string, a Access, failures int, want ...string) {
			t.Helper()
			clear(hosts)
			c := a.Client(0)
			for i := range int64(30) {
				if err := c.Put(ctx, KeyName(i), nil, nil); err != nil {
					failures--
				}
			}
			if got := slices.Sorted(maps.Keys(hosts)); !slices.Equal(got, want) || failures != 0 {
				t.Errorf("%s: the writes went to %v, want %v; %d fewer writes failed than expected", what, got, want, failures)
			}
		}
		access.N = 1
		expect("n_val 1", access, 0, "m1:1")
		access.N = 4
		expect("n_val 4", access, 0, "m1:1", "m2:1")
		if nodes.dials["m1:1"] != 2 || nodes.dials["m4:1"] != 1 {
			t.Errorf("the clients do not share their connections, or retry an unreachable member: %v", nodes.dials)
		}
		linearizable := access
		linearizable.Linearizable = true
		expect("linearizable", linearizable, 0, "m1:1")
		nodes.kill("m1:1")
		access.N = 1
		expect("dead owner", access, 1, "a:1")
		access.N, ringVersion = 2, 2
		access.Routing = access.NewRouting(ctx, routes)
		expect("stale ring", access, 0, "a:1", "m2:1")
	})
}
