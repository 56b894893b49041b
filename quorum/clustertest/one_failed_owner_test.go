package clustertest

import (
	"fmt"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
)

// Only a delete without a context needs a majority of the owners. Every other request uses fallback nodes, within two seconds.
func TestRequestsWithOneFailedOwner(t *testing.T) {
	for _, n := range []int{1, 2, 3, 5} {
		t.Run(fmt.Sprint("n=", n), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := startInOrder(env, n+1)
				failing, others := nodes[0], nodes[1:]
				failing.SetProps(204, "b", fmt.Sprintf(`{"n_val":%d}`, n))
				env.AwaitInSync(nodes)
				time.Sleep(learningTime)

				deleteStatus := 204
				if n < 3 {
					deleteStatus = 503
				}
				send := func(m *nodetest.Node, status int, method, path, body string, headers ...string) (r nodetest.Response) {
					if took := timed(func() { r = m.Want(status, method, path, body, headers...) }); took > 2*time.Second {
						t.Errorf("%s %s took %v", method, path, took)
					}
					return r
				}
				sendAll := func(prefix string) {
					for i, m := range []*nodetest.Node{others[0], others[len(others)-1]} {
						key := fmt.Sprint(keys, prefix, i)
						send(m, 204, "POST", fmt.Sprint("/v1/buckets/b/counters/c", prefix, i), "1")
						send(m, 204, "PUT", key, "v", nodetest.AsText...)
						context := send(m, 200, "GET", key, "").Header.Get("X-Cartwheel-Context")
						send(m, deleteStatus, "DELETE", key, "")
						send(m, 204, "DELETE", key, "", "X-Cartwheel-Context", context)
					}
				}

				env.Net.Pause(failing.Host())
				if n > 1 { // A write that a frozen sole owner may have stored cannot be repeated elsewhere.
					sendAll("frozen")
				}
				env.AwaitDown(others, failing)
				sendAll("down")
				env.Net.Resume(failing.Host())
			})
		})
	}
}
