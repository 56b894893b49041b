package httpapi_test

import (
	"errors"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"testing"

	"cartwheel/httpapi"
	"cartwheel/httpapi/internal/admin"
	"cartwheel/internal/server/web"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/internal/testkit/fakecluster"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

func TestServicePages(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	WantResponse(t, Do(a, "GET", "/ping", ""), 200, "OK")
	WantResponse(t, Do(a, "HEAD", "/ping/", ""), 200, "")
	WantResponse(t, Do(a, "GET", "/livez", ""), 200, "OK\n")
	for _, path := range []string{"/", "/ping", "/stats", "/livez", "/readyz", "/metrics", "/cluster", "/cluster/explain"} {
		r := WantResponse(t, Do(a, "DELETE", path, ""), 405, "-")
		if r.Header.Get("Allow") != "HEAD, GET" {
			t.Errorf("%s: Allow %q", path, r.Header.Get("Allow"))
		}
	}
	r := WantResponse(t, Do(a, "OPTIONS", KeyPath, ""), 405, "-")
	if r.Header.Get("Allow") != "HEAD, GET, POST, PUT, DELETE" {
		t.Errorf("Allow: %q", r.Header.Get("Allow"))
	}
	WantResponse(t, Do(a, "GET", "/nosuch", ""), 404, `{"error":"there is no such resource"}`+"\n")
	c.CurrentRing = nil
	WantResponse(t, Do(a, "GET", "/livez", ""), 200, "OK\n")
}

func TestReady(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	WantResponse(t, Do(a, "GET", "/readyz", ""), 200, "OK\n")
	c.Snapshot.Fenced = "no space left"
	WantResponse(t, Do(a, "GET", "/readyz", ""), 200, "OK\n")
	c.Snapshot.NotReady = "it catches up"
	WantResponse(t, Do(a, "GET", "/readyz", ""), 503, `{"error":"it catches up"}`+"\n")
	c.Snapshot, c.CurrentRing = httpapi.Status{}, nil
	WantResponse(t, Do(a, "GET", "/readyz", ""), 503, `{"error":"the node has not joined a cluster yet"}`+"\n")
}

func TestReadyWithQuorum(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	a.Reconfigure(t, func(cfg *httpapi.Config) {
		cfg.CheckQuorum = func() error { return errors.New("no quorum") }
	})

	for query, status := range map[string]int{"": 200, "?quorum=false": 200, "?quorum=true": 503, "?quorum": 400, "?quorum=2": 400} {
		WantResponse(t, Do(a, "GET", "/readyz"+query, ""), status, "-")
		WantResponse(t, Do(a, "HEAD", "/v1/readyz"+query, ""), status, "-")
	}
	WantResponse(t, Do(a, "GET", "/readyz?other=%zz", ""), 200, "OK\n")

	c.Snapshot.NotReady = "stopping"
	WantResponse(t, Do(a, "GET", "/readyz?quorum=true", ""), 503, `{"error":"stopping"}`+"\n")
}

// Every resource that "/" advertises exists.
func TestRoot(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	var list map[string]string
	GetJSON(t, a, "/", &list, "Accept", "application/json")
	below := map[string]string{"/buckets": "/b/props", "/types": "/default/buckets/b/props"}
	for name, path := range list {
		if r := Do(a, "GET", path+below[path], ""); r.StatusCode != 200 {
			t.Errorf("%s: GET %s: %d", name, path+below[path], r.StatusCode)
		}
	}
	r := Do(a, "GET", "/", "", "Accept", "*/*")
	if r.Header.Get("Content-Type") != "text/html" {
		t.Errorf("Content-Type %q", r.Header.Get("Content-Type"))
	}
	links := strings.Split(r.Header.Get("Link"), ",")
	if len(links) != len(list) || !slices.Contains(links, `</buckets>; rel="riak_kv_wm_object"`) {
		t.Errorf("Link %q", links)
	}
}

func TestStats(t *testing.T) {
	c := NewCluster(t)
	c.Snapshot.Quorum = quorum.Stats{Gets: 5, Puts: 2, Deletes: 1, ReadRepairs: 9}
	a := c.NewAPI(t)
	var s map[string]any
	GetJSON(t, a, "/stats", &s)
	if s["nodename"] != "n1" || s["riak_kv_version"] != "2.2.0" || s["node_gets_total"] != 5.0 || s["node_puts_total"] != 3.0 ||
		s["read_repairs_total"] != 9.0 || len(s["ring_members"].([]any)) != 3 {
		t.Errorf("stats %v", s)
	}
	plain := ReadText(t, Do(a, "GET", "/stats", "", "Accept", "text/plain"))
	if !strings.Contains(plain, "ring_members : [n1,n2,n3]\n") || !strings.Contains(plain, "nodename : n1\n") {
		t.Errorf("stats as text: %q", plain)
	}
}

func TestClusterPage(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	var v admin.ClusterResponse
	GetJSON(t, a, "/cluster", &v)
	if v.RingVersion != 17 || !v.Settled || !v.Ready || len(v.Members) != 3 || v.Cluster != fakecluster.UUID {
		t.Fatalf("cluster %+v", v)
	}
	if v.Node != "n1" || v.Version != "dev" || v.Durability != "fsync" || v.Cores != runtime.GOMAXPROCS(0) {
		t.Errorf("node %+v", v)
	}
	partitions, share := 0, 0.0
	for _, m := range v.Members {
		partitions += m.Partitions
		share += m.Share
	}
	if partitions != 48 || share < 0.999 || share > 1.001 || !v.Members[0].Alive || v.Members[2].Alive || v.Members[1].Status != "member" {
		t.Errorf("members %+v", v.Members)
	}
	// The address from gossip takes precedence over the address in the ring.
	if m := v.Members[1]; m.HTTP != "elsewhere:1" || m.Storage != "down" || v.Members[0].Storage != "ok" || v.Members[0].HTTP == "" {
		t.Errorf("members %+v", v.Members)
	}
	c.CurrentRing = nil
	v = admin.ClusterResponse{}
	GetJSON(t, a, "/cluster", &v)
	if v.RingVersion != 0 || v.Settled || v.Ready || v.Members == nil {
		t.Errorf("without a ring: %+v", v)
	}
}

// Samples may query the disk, and probes must respond even if the disk hangs.
func TestProbesDoNotSample(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	before := c.Sampled.Load() // Registering the collector has called Samples already.
	for _, path := range []string{"/readyz", "/livez", "/ping", "/cluster", "/stats"} {
		Do(a, "GET", path, "")
	}
	if n := c.Sampled.Load() - before; n != 0 {
		t.Errorf("Samples was called %d times", n)
	}
	Do(a, "GET", "/metrics", "")
	if c.Sampled.Load() == before {
		t.Error("Samples was not called for /metrics")
	}
}

func TestExplain(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	Put(t, a, "/buckets/b/keys/a%2Fb", "x")
	Put(t, a, "/buckets/b/keys/a%2Fb", "y")
	var v admin.ExplainResponse
	GetJSON(t, a, "/cluster/explain?bucket=b&key=a%2Fb", &v)
	key := ring.Key{Bucket: "b", Key: "a/b"}
	if v.Key != "a/b" || v.Partition != c.CurrentRing.Partition(key.Name()) || v.N != 3 || len(v.Preference) != 3 || len(v.Owners) != 3 {
		t.Fatalf("explain %+v", v)
	}
	if o := v.Owners[0]; o.Name != v.Preference[0] || len(o.Siblings) != 2 || o.Siblings[0].VTag != ReadVTags(t, a, "/buckets/b/keys/a%2Fb")[0] ||
		o.Clock[0].Run != "000000000000002a" || o.Clock[0].Counter != 2 || o.Siblings[1].Bytes != 1 {
		t.Errorf("owner %+v", o)
	}
	// Request markers in a clock are not shown, because they are not dots of any node.
	again := vclock.Write{RequestID: vclock.NewRequestID(), Value: []byte("x")}.Repeated()
	c.OnExplain = func() ([]quorum.OwnerReplica, error) {
		return []quorum.OwnerReplica{{Object: vclock.Record{}.Put(again, vclock.NewActors(42)).Object}}, nil
	}
	GetJSON(t, a, "/cluster/explain?bucket=b&key=k", &v)
	if clock := v.Owners[0].Clock; len(clock) != 1 || clock[0].Run != "000000000000002a" {
		t.Errorf("clock %+v", clock)
	}
	c.OnExplain = func() ([]quorum.OwnerReplica, error) {
		return []quorum.OwnerReplica{{Member: 1, Err: errors.New("away")}, {Member: 2}, {Member: 99, Object: vclock.Object{}}}, nil
	}
	v = admin.ExplainResponse{}
	GetJSON(t, a, "/cluster/explain?bucket=b&key=k", &v)
	if len(v.Owners) != 2 || v.Owners[0].Error != "away" || v.Owners[0].Missing || !v.Owners[1].Missing {
		t.Errorf("owners %+v", v.Owners)
	}
	for _, query := range []string{"", "?bucket=b", "?key=k", "?bucket=%zz&key=k"} {
		WantResponse(t, Do(a, "GET", "/cluster/explain"+query, ""), 400, `{"error":"bucket and key are required: use ?bucket=BUCKET&key=KEY"}`+"\n")
	}
	WantResponse(t, Do(a, "GET", "/cluster/explain?bucket=b&key=k&type=nope", ""), 404, "-")
	WantResponse(t, Do(a, "GET", "/cluster/explain?bucket=b&key="+strings.Repeat("k", 4096), ""), 414, "-")
	c.OnExplain = func() ([]quorum.OwnerReplica, error) { return nil, quorum.ErrOverloaded }
	WantResponse(t, Do(a, "GET", "/cluster/explain?bucket=b&key=k", ""), 503, "-")
	c.CurrentRing = nil
	WantResponse(t, Do(a, "GET", "/cluster/explain?bucket=b&key=k", ""), 503, "-")
}

func TestMetrics(t *testing.T) {
	c := NewCluster(t)
	c.Snapshot.Fenced = "full"
	c.Snapshot.Quorum = quorum.Stats{ReadRepairs: 9, InFlight: 4}
	a := c.NewAPI(t)
	Put(t, a, KeyPath, "x")
	Put(t, a, KeyPath, "y")
	Do(a, "GET", KeyPath, "")
	Do(a, "HEAD", KeyPath, "")
	Do(a, "GET", KeyPath+"?r=x", "")
	Do(a, "GET", KeyPath+"2", "")
	Do(a, "PUT", KeyPath, "x", "Content-Type", "a/b", "X-Riak-Vclock", "x")
	Do(a, "GET", "/nosuch", "")
	page := ReadText(t, Do(a, "GET", "/metrics", ""))
	for _, line := range []string{
		`cartwheel_requests_total{code="204",op="put"} 2`,
		`cartwheel_requests_total{code="300",op="get"} 2`,
		`cartwheel_requests_total{code="400",op="get"} 1`,
		`cartwheel_requests_total{code="404",op="get"} 1`,
		`cartwheel_requests_total{code="404",op="other"} 1`,
		`cartwheel_request_seconds_count{op="get"} 4`,
		`cartwheel_siblings_bucket{le="1"} 0`,
		`cartwheel_siblings_bucket{le="2"} 2`,
		`cartwheel_siblings_sum 4`,
		`cartwheel_rejected_total{reason="parameter"} 1`,
		`cartwheel_rejected_total{reason="context"} 1`,
		`cartwheel_rejected_total{reason="value_too_large"} 0`,
		`cartwheel_read_repairs_total 9`,
		`cartwheel_requests_in_flight 4`,
		`cartwheel_ring_version 17`,
		`cartwheel_partitions_owned 16`,
		`cartwheel_storage_fenced 1`,
		`# TYPE cartwheel_malformed_frames_total counter`,
		`cartwheel_malformed_frames_total 7`,
		`# TYPE cartwheel_free_bytes gauge`,
		`cartwheel_members{state="alive"} 2`,
		`cartwheel_members{state="unreachable"} 1`,
	} {
		if !strings.Contains(page, line+"\n") {
			t.Errorf("no line %s", line)
		}
	}
	if t.Failed() {
		t.Log(page)
	}
	c.CurrentRing = nil
	if page := ReadText(t, Do(a, "GET", "/metrics", "")); !strings.Contains(page, "cartwheel_ring_version 0\n") {
		t.Error("no metrics without a ring")
	}
}

func TestConfig(t *testing.T) {
	c := NewCluster(t)
	if _, err := httpapi.New(httpapi.Config{}); err == nil {
		t.Error("an API without parts was made")
	}
	if _, err := httpapi.New(httpapi.Config{Coordinator: c, Properties: c, Node: c, Timeout: -1, MaxValueBytes: -2}); err == nil ||
		!strings.Contains(err.Error(), "Timeout is negative: -1") || !strings.Contains(err.Error(), "MaxValueBytes is negative: -2") {
		t.Errorf("got %v", err)
	}
}

func TestAdditionalGroupIsServed(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	gauges := web.GroupFunc(func(rt *web.Router) {
		rt.Add(web.Route{Method: "GET", Path: "/buckets/{bucket}/gauges/{key}", Op: &web.Op{Label: "gauge"}, Permission: web.ReadBucket,
			Handler: func(c *web.Context, _ *http.Request) *web.Error {
				c.Text(200, c.PathVar("key"))
				return nil
			}})
	})
	a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.Groups = []web.Group{gauges} })
	WantResponse(t, Do(a, "GET", "/buckets/b/gauges/visits", ""), 200, "visits")
	WantMatch(t, Do(a, "GET", "/metrics", ""), 200, `cartwheel_requests_total\{code="200",op="gauge"\} 1\n`)
}

// The real coordinator must implement the interface.
var _ httpapi.Coordinator = (*quorum.Coordinator)(nil)
