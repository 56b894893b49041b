package clients

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

// TestLastingOutage runs every client while two of five nodes are down, and no connection is reset.
func TestLastingOutage(t *testing.T) {
	t.Parallel()
	nodes := lab.StartCluster(t, 5, "--partitions", "16", "--durability", "os")
	c := &cluster{}
	for _, node := range nodes[:3] {
		c.urls = append(c.urls, "http://"+node.HTTP)
	}
	c.admin = newGoClient(t, c.urls)

	must(t, c.admin.SetTypeProperties(t.Context(), "counters", map[string]any{"datatype": "counter"}))
	must(t, c.admin.SetTypeProperties(t.Context(), "consistent", map[string]any{"consistent": true}))

	for _, node := range nodes[3:] {
		node.Kill()
	}
	for _, node := range nodes[:3] {
		node.AwaitAlive(t, 3)
	}

	// The scenarios mostly wait for probes, so they overlap.
	var group sync.WaitGroup
	for name, run := range map[string]func(*scenario){
		"calls": callsInOutage, "updates": updatesInOutage, "feed": feedInOutage, "return": lastEndpointFails,
		"slow": onlySlowEndpointWorks,
	} {
		group.Go(func() { t.Run(name, func(t *testing.T) { c.forEachLanguage(t, run) }) })
	}
	group.Wait()
}

// With two of three nodes down, an update that needs a second replica fails and changes nothing.
func TestUpdateWithOneNodeLeft(t *testing.T) {
	t.Parallel()
	nodes := lab.StartCluster(t, 3, "--partitions", "8", "--durability", "os")
	c := &cluster{urls: []string{"http://" + nodes[0].HTTP}}
	c.admin = newGoClient(t, c.urls)

	for name, props := range map[string]map[string]any{"w1": {"w": 1}, "dw2": {"w": 1, "dw": 2}} {
		must(t, c.admin.SetProperties(t.Context(), client.Bucket{Name: name}, props))
	}
	for _, node := range nodes[1:] {
		node.Kill()
	}
	nodes[0].AwaitAlive(t, 1)

	c.forEachLanguage(t, func(s *scenario) {
		d := s.connect(s.urls...)
		key := client.NewRequestID() // The languages share the buckets.

		for _, bucket := range []string{"plain", "dw2"} {
			d.bucket = bucket
			d.expectError("unavailable", appendText("default", key, "milk"))
		}

		d.bucket = "w1"
		d.do(appendText("default", key, "tea"))
		s.expectStrings(d.do(request{Op: "get", Key: key, Consistency: "eventual"}).Values, "tea")
	})
}

// outageEndpoint is a proxy whose fault also applies to probes.
type outageEndpoint struct {
	e2e.Blackhole
	fault atomic.Pointer[fault]
}

func (e *outageEndpoint) inject(f fault) { e.fault.Store(&f) }

func (e *outageEndpoint) losePower() {
	e.inject(func(w http.ResponseWriter, r *http.Request, _ http.Handler) { e.ServeHTTP(w, r) })
}

// connectForOutage starts a client whose endpoints all lead to live nodes at first.
func (s *scenario) connectForOutage(count int) (*driver, []*outageEndpoint) {
	var endpoints []*outageEndpoint
	var urls []string
	for i := range count {
		node := forwardTo(func() string { return strings.TrimPrefix(s.urls[i%len(s.urls)], "http://") })
		endpoint := &outageEndpoint{}
		endpoint.inject(noFault)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			(*endpoint.fault.Load())(w, r, node)
		}))
		s.Cleanup(server.Close)

		endpoints = append(endpoints, endpoint)
		urls = append(urls, server.URL)
	}
	return s.connect(urls...), endpoints
}

// cutOff makes endpoints unresponsive, and repeats a failing call until the client has noticed.
func (s *scenario) cutOff(d *driver, endpoints ...*outageEndpoint) {
	for _, endpoint := range endpoints {
		endpoint.losePower()
	}

	for _, endpoint := range endpoints {
		e2e.Eventually(s.T, e2e.ShortTimeout, "the client notices the outage", func() error {
			d.expectError("unavailable", request{Op: "keys"})
			if !endpoint.IsNoticed() {
				return errors.New("too few probes have timed out")
			}
			return nil
		})
		endpoint.Attempts.Store(0)
	}
}

// keyWithOneOwner returns a new key of which only one owner is alive.
func (s *scenario) keyWithOneOwner(bucketType, prefix string) string {
	return s.findKey(bucketType, prefix, false)
}

// keyForRetries returns a new key with the majority of its owners that a retry needs.
func (s *scenario) keyForRetries(bucketType, prefix string) string {
	return s.findKey(bucketType, prefix, true)
}

func (s *scenario) findKey(bucketType, prefix string, hasMajority bool) string {
	for i := range 200 {
		key := fmt.Sprint(prefix, i)
		_, err := s.admin.Get(s.Context(), s.key(bucketType, key), client.GetOptions{})
		if errors.As(err, new(*client.QuorumError)) != hasMajority {
			return key
		}
	}
	s.Fatal("no key has the wanted number of owners")
	return ""
}

// missQuorum acts like an isolated node.
func missQuorum(w http.ResponseWriter, r *http.Request, node http.Handler) {
	if r.URL.Path == "/ping" {
		node.ServeHTTP(w, r)
		return
	}
	http.Error(w, "R-value unsatisfied: 0/2", http.StatusServiceUnavailable)
}

// callsInOutage checks that a 503 from all live nodes leads no kind of call to a dead node.
func callsInOutage(s *scenario) {
	d, endpoints := s.connectForOutage(5)
	live, dead := endpoints[:3], endpoints[3:]
	s.cutOff(d, dead...)
	try := func(req request) reply {
		r := d.try(req)
		if count := dead[0].Attempts.Swap(0) + dead[1].Attempts.Swap(0); count > 0 {
			s.Errorf("the request %+v has made %d attempts at dead endpoints", req, count)
		}
		return r
	}

	cart := s.keyWithOneOwner("default", "cart")
	lock := s.keyWithOneOwner("consistent", "lock")
	working := []request{
		{Op: "update", Key: cart, Value: "tea", Merge: true},
		{Op: "get", Key: cart},
		{Op: "put", Key: s.keyWithOneOwner("default", "sibling"), Value: "tea", Context: new("")},
		{Op: "put", Key: s.keyWithOneOwner("default", "put"), Value: "tea"},
		increment(s.keyWithOneOwner("counters", "likes")),
		batch("counters", increment(s.keyWithOneOwner("counters", "batch"))),
	}
	deletion := []request{{Op: "delete", Key: cart, R: "1"}}
	for _, req := range slices.Concat(working, working, deletion) { // The keys are new at first.
		if r := try(req); r.Error != "" {
			s.Errorf("the request %+v has failed: %s", req, r.Message)
		}
	}

	expectFailures := func(requests ...request) {
		for _, req := range requests {
			if r := try(req); r.Error == "" || req.Op == "query" && r.Error != "unavailable" {
				s.Errorf("the request %+v must miss its quorum, but has the reply %+v", req, r)
			}
		}
	}
	missing := s.keyWithOneOwner("default", "missing")
	expectFailures(
		request{Op: "get", Key: missing},
		batch("default", request{Op: "fetch", Key: missing}),
		request{Op: "keys"},
		request{Op: "query", Index: "tag_bin", Value: "tea"},
		request{Op: "get", Type: "consistent", Key: lock},
		request{Op: "lock", Type: "consistent", Key: lock, TTLMillis: 60_000},
		claim(lock),
	)

	for _, endpoint := range live {
		endpoint.inject(missQuorum)
	}
	d.do(request{Op: "watch", Since: "all"})
	expectFailures(slices.Concat(working, deletion, []request{{Op: "next"}})...)

	// The client must find a node that has returned, although the other nodes keep responding.
	returned := s.keyForRetries("counters", "returned")
	dead[0].inject(noFault)
	e2e.Eventually(s.T, e2e.ShortTimeout, "the client uses the node that has returned", func() error {
		if r := try(increment(returned)); r.Error != "" {
			return errors.New(r.Message)
		}
		return nil
	})
}

// updatesInOutage checks that an update reads one replica unless it has its own quorum, and then keeps the values that it has missed.
func updatesInOutage(s *scenario) {
	d, p := s.connectThroughProxy(s.urls...)
	d.expectError("unavailable", appendText("consistent", s.keyWithOneOwner("consistent", "cart"), "tea"))

	key := s.keyWithOneOwner("default", "cart")
	update := appendText("default", key, "tea")
	strict := update
	strict.R = "2"
	s.expect("the calls of a failed update's function", d.expectError("unavailable", strict).Changes, 0)

	other := s.connectInGo()
	p.inject(beforeFirstWrite(func() {
		s.expectOutcome(other.try(request{Op: "put", Key: key, Value: "milk", Context: new("")}), "")
	}))
	d.do(update)

	values := d.do(request{Op: "fetch", Key: key, R: "1"}).Values
	slices.Sort(values)
	s.expectStrings(values, "milk", "tea")
}

// onlySlowEndpointWorks checks that an endpoint which closes every connection, as a TCP proxy
// without its node does, is no reason to skip a node that is too slow for probes.
func onlySlowEndpointWorks(s *scenario) {
	d, endpoints := s.connectForOutage(2)
	endpoints[0].inject(func(http.ResponseWriter, *http.Request, http.Handler) { panic(http.ErrAbortHandler) })
	endpoints[1].inject(func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		select {
		case <-r.Context().Done():
		case <-time.After(3 * time.Second):
			node.ServeHTTP(w, r)
		}
	})

	_, err := s.admin.Put(s.Context(), s.key("default", "cart"), textValue("tea"), client.PutOptions{})
	must(s.T, err)
	s.expectStrings(d.do(request{Op: "get", Key: "cart"}).Values, "tea")
}

// feedInOutage checks that an open feed leaves an endpoint that other calls have found unresponsive.
func feedInOutage(s *scenario) {
	d, endpoints := s.connectForOutage(2)
	var first atomic.Pointer[outageEndpoint]
	for _, endpoint := range endpoints {
		endpoint.inject(func(w http.ResponseWriter, r *http.Request, node http.Handler) {
			switch {
			case !strings.HasSuffix(r.URL.Path, "/changes"):
				node.ServeHTTP(w, r)
			case first.CompareAndSwap(nil, endpoint):
				serveQuietFeed(w, r, "first")
			default:
				serveQuietFeed(w, r, "second")
			}
		})
	}
	d.do(request{Op: "watch", Since: "all"})
	d.do(request{Op: "next"})

	s.cutOff(d, first.Load())
	if r := d.do(request{Op: "next"}); r.Cursor != "second" || first.Load().Attempts.Load() > 0 {
		s.Errorf("the feed has continued with %+v, after %d attempts at the dead endpoint", r, first.Load().Attempts.Load())
	}
}

// serveQuietFeed sends one cursor. The spaces after it keep the client's idle timeout from ending the feed.
func serveQuietFeed(w http.ResponseWriter, r *http.Request, cursor string) {
	w.Header().Set("X-Cartwheel-Receipt", "n=3")
	fmt.Fprintf(w, "{\"cursor\":%q}\n", cursor)
	for http.NewResponseController(w).Flush() == nil {
		select {
		case <-r.Context().Done():
			return
		case <-time.After(10 * time.Second):
			fmt.Fprint(w, " ")
		}
	}
}

// lastEndpointFails checks that a client tries a dead endpoint again once no other responds.
func lastEndpointFails(s *scenario) {
	d, endpoints := s.connectForOutage(2)
	s.cutOff(d, endpoints[0])

	endpoints[1].losePower()
	endpoints[0].inject(noFault)
	likes := s.keyForRetries("counters", "likes")
	for range 3 {
		d.do(increment(likes))
	}
	if count := endpoints[1].Attempts.Load(); count > 1 {
		s.Errorf("the endpoint that has failed last got %d attempts, want at most 1", count)
	}
}
