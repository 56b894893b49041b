package operations

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
)

const (
	// clientHost is the namespace of the clients and the proxies. The three nodes have the namespaces before it.
	clientHost = 3
	// writersPerRoute is large enough for a proxy to send several writes to each node.
	writersPerRoute = 12

	directWithoutID = "direct-without-id"
	directWithID    = "direct-with-id"
)

// outageWriter writes "first", "old" and "last" to one key, in that order. It keeps its connection alive.
type outageWriter struct {
	client     *http.Client
	route      string
	path       string
	id         string // the request id of "old", or ""
	hasGivenUp bool
}

func (w *outageWriter) send(ctx context.Context, method, url, body string) (response, error) {
	r, err := http.NewRequestWithContext(ctx, method, "http://"+url, strings.NewReader(body))
	if err != nil {
		return response{}, err
	}
	r.Header.Set("Content-Type", "application/json")
	if body == `"old"` && w.id != "" {
		r.Header.Set("X-Cartwheel-Request-Id", w.id)
	}

	resp, err := w.client.Do(r)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return response{status: resp.StatusCode, body: string(text)}, err
}

func (w *outageWriter) mustPut(t *testing.T, addr, value string) {
	if r, err := w.send(t.Context(), "PUT", addr+w.path, value); err != nil || r.status != http.StatusNoContent {
		t.Errorf("PUT %s of %s at %s: %d %s, %v", w.path, value, addr, r.status, r.body, err)
	}
}

// writeDuringOutage gives up on its usual address after two seconds, as curl does with --max-time 2.
func (w *outageWriter) writeDuringOutage(t *testing.T, usual, healthy string) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	r, err := w.send(ctx, "PUT", usual+w.path, `"old"`)
	w.hasGivenUp = errors.Is(err, context.DeadlineExceeded)

	if r.status != http.StatusNoContent {
		w.mustPut(t, healthy, `"old"`)
	}
	w.mustPut(t, healthy, `"last"`)
}

// hasLastWrite reads the key from all its owners. Without an id, a retry is a second write, which may leave a sibling.
func (w *outageWriter) hasLastWrite(t *testing.T, addr string) bool {
	var r response
	e2e.Eventually(t, e2e.ShortTimeout, "all owners of "+w.path+" respond", func() (err error) {
		if r, err = w.send(t.Context(), "GET", addr+w.path+"?r=3&pr=3", ""); r.status >= 500 {
			return fmt.Errorf("status %d: %s", r.status, r.body)
		}
		return err
	})

	isSibling := r.status == http.StatusConflict && strings.Contains(r.body, `"json":"last"`)
	return r.body == `"last"` || isSibling && w.id == ""
}

// outageLab is a cluster behind both proxies of the manual, whose first node can lose its network.
type outageLab struct {
	network *e2e.Network
	nodes   []*e2e.Node
	routes  map[string]string // the address of each route
	keys    int
}

func startOutageLab(t *testing.T) *outageLab {
	o := &outageLab{network: e2e.NewNetwork(t, lab, clientHost+1)}
	o.nodes = o.network.StartCluster(t, 3)
	o.routes = map[string]string{directWithoutID: o.nodes[0].HTTP, directWithID: o.nodes[0].HTTP}

	probe := &e2e.Lab{HTTP: o.network.NewClientAt(clientHost)}
	defer probe.HTTP.CloseIdleConnections()
	for name, p := range proxies {
		p.namespace = o.network.Namespace(clientHost)
		p.checkReady = func(addr string) error {
			_, err := probe.Get("http://" + addr + "/readyz")
			return err
		}
		o.routes[name] = p.startForNodes(t, [3]*e2e.Node(o.nodes), func(documented string) string { return documented })
	}
	return o
}

func (o *outageLab) newWriters(t *testing.T) (writers []*outageWriter) {
	for route := range o.routes {
		for range writersPerRoute {
			o.keys++
			w := &outageWriter{client: o.network.NewClientAt(clientHost), route: route, path: fmt.Sprint("/v1/buckets/b/keys/", o.keys)}
			if route == directWithID {
				w.id = fmt.Sprintf("%032x", o.keys)
			}
			t.Cleanup(w.client.CloseIdleConnections)
			writers = append(writers, w)
		}
	}
	return writers
}

// runOutage cuts the first node off from some hosts while all writers write. For each route, it counts the attempts that were
// abandoned, and the keys that have lost their last write.
func (o *outageLab) runOutage(t *testing.T, from []int) (abandoned, lost map[string]int) {
	writers := o.newWriters(t)
	var wg sync.WaitGroup
	for _, w := range writers { // Concurrent requests fill any connection pool of a proxy.
		wg.Go(func() { w.mustPut(t, o.routes[w.route], `"first"`) })
	}
	wg.Wait()

	if err := o.network.Partition([]int{0}, from); err != nil {
		t.Fatal(err)
	}
	for _, w := range writers {
		wg.Go(func() { w.writeDuringOutage(t, o.routes[w.route], o.nodes[1].HTTP) })
	}
	wg.Wait()
	if err := o.network.Heal(); err != nil {
		t.Fatal(err)
	}
	o.awaitRetransmissions(t)

	abandoned = map[string]int{}
	lost = map[string]int{}
	for _, w := range writers {
		if w.hasGivenUp {
			abandoned[w.route]++
		}
		if !w.hasLastWrite(t, o.nodes[2].HTTP) {
			lost[w.route]++
		}
	}
	return abandoned, lost
}

// awaitRetransmissions waits until TCP has delivered everything that the closed connections still held.
func (o *outageLab) awaitRetransmissions(t *testing.T) {
	e2e.Eventually(t, e2e.ShortTimeout, "the abandoned connections have ended", func() error {
		out, err := exec.Command("ip", "netns", "exec", o.network.Namespace(clientHost),
			"ss", "-Htn", "state", "fin-wait-1", "state", "fin-wait-2", "dst", e2e.NodeAddr(0)).CombinedOutput()
		if err != nil || len(out) > 0 {
			return fmt.Errorf("ss prints %s (%v)", out, err)
		}
		return nil
	})

	for _, n := range o.nodes {
		n.AwaitAlive(t, len(o.nodes))
	}
	e2e.Sleep(t.Context(), 2*time.Second) // Nothing shows that the node has finished with the abandoned requests.
}

// A kernel keeps retransmitting a request after its program has closed the connection, and the close waits behind that
// request. When the outage ends, the node cannot tell the request from a new one. A request id protects the later write, and
// so do the proxies of the manual, which leave no request to be retransmitted.
func TestAbandonedWritesAfterANetworkOutage(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "nginx", "haproxy", "ss")
	o := startOutageLab(t)

	for _, outage := range []struct {
		name string
		from []int
		// A node that has noticed the outage refuses the write if the close overtakes it, so the loss is not certain.
		isUnnoticed bool
	}{
		{"the node loses its clients", []int{clientHost}, true},
		{"the node loses its network", []int{1, 2, clientHost}, false},
	} {
		t.Run(outage.name, func(t *testing.T) {
			// On a slow machine, HAProxy may avoid the node from the start, or the node may stall and refuse the late writes.
			e2e.Eventually(t, e2e.ShortTimeout, "an outage affects every route", func() error {
				abandoned, lost := o.runOutage(t, outage.from)
				t.Logf("abandoned attempts: %v; lost writes: %v", abandoned, lost)
				for route, count := range lost {
					if route != directWithoutID {
						t.Errorf("%s: %d of %d keys have lost their last write", route, count, writersPerRoute)
					}
				}

				switch {
				case len(abandoned) < len(o.routes):
					return fmt.Errorf("only these routes had abandoned attempts: %v", abandoned)
				case outage.isUnnoticed && lost[directWithoutID] == 0:
					return errors.New("no abandoned write without an id took effect late")
				}
				return nil
			})
		})
	}
}
