package node_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

const clientSpan = "00000000000000aa"

// spanCollector is a fake trace collector.
type spanCollector struct {
	t     *testing.T
	mu    sync.Mutex
	spans []collectedSpan
}

type collectedSpan struct {
	TraceID, SpanID, ParentSpanID, Name string
	Attributes                          spanAttributes
	Status                              struct{ Code int }
	node                                string
}

type spanAttributes []struct {
	Key   string
	Value struct{ StringValue, IntValue string }
}

func (c *spanCollector) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	var got struct {
		ResourceSpans [1]struct {
			Resource   struct{ Attributes spanAttributes }
			ScopeSpans [1]struct{ Spans []collectedSpan }
		}
	}
	body, err := io.ReadAll(r.Body)
	if err != nil || json.Unmarshal(body, &got) != nil || strings.Contains(string(body), "secret") {
		c.t.Errorf("the collector got %s, %v", body, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range got.ResourceSpans[0].ScopeSpans[0].Spans {
		for _, attribute := range got.ResourceSpans[0].Resource.Attributes {
			if attribute.Key == "service.instance.id" {
				s.node = attribute.Value.StringValue
			}
		}
		// The hexadecimal ids of OTLP's JSON may have either case.
		s.TraceID, s.SpanID, s.ParentSpanID = strings.ToLower(s.TraceID), strings.ToLower(s.SpanID), strings.ToLower(s.ParentSpanID)
		c.spans = append(c.spans, s)
	}
}

// formatTree formats the descendants of the span parent as an indented tree. The caller must hold
// c.mu.
func (c *spanCollector) formatTree(trace, parent, indent string, roles *strings.Replacer) string {
	var lines []string
	for _, s := range c.spans {
		if s.TraceID != trace || s.ParentSpanID != parent {
			continue
		}
		line := "\n" + indent + s.node + ": " + s.Name
		for _, a := range s.Attributes {
			if v := a.Value.StringValue + a.Value.IntValue; !strings.Contains(s.Name, v) {
				line += " " + v
			}
		}
		if s.Status.Code != 0 {
			line += " !"
		}
		lines = append(lines, roles.Replace(line)+c.formatTree(trace, s.SpanID, indent+"  ", roles))
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// tracedCluster is a cluster of four nodes with tracing. A, B and C own the key at secretPath, and
// D does not.
type tracedCluster struct {
	a, b, c, d *nodetest.Node
	collector  *spanCollector
	roles      *strings.Replacer
	traces     int
}

const secretPath = "/buckets/secret/keys/secret"

func startTraced(env *nodetest.Env) *tracedCluster {
	collector := &spanCollector{t: env.T}
	host := env.Net.Host("10.0.8.8")
	ln, err := host.Listen("10.0.8.8:4318")
	nodetest.Must(env.T, err)
	server := &http.Server{Handler: collector}
	go server.Serve(ln)
	env.T.Cleanup(func() { server.Close() })
	nodes := env.StartCluster(4, func(c *node.Config) {
		c.Traces.URL = "http://10.0.8.8:4318"
		c.Traces.Dial = func(ctx context.Context, _, addr string) (net.Conn, error) { return host.Dial(ctx, addr) }
	})
	time.Sleep(30 * time.Second)
	var by []*nodetest.Node
	var roles []string
	r := nodes[0].View().Ring
	for i, member := range r.Preference(r.Partition(ring.Key{Type: "default", Bucket: "secret", Key: "secret"}.Name())) {
		m := nodes[slices.IndexFunc(nodes, func(m *nodetest.Node) bool { return m.View().Self == member })]
		by, roles = append(by, m), append(roles, m.Config.Name, "ABCD"[i:i+1])
	}
	return &tracedCluster{a: by[0], b: by[1], c: by[2], d: by[3], collector: collector, roles: strings.NewReplacer(roles...)}
}

// send sends a request that starts a new trace.
func (c *tracedCluster) send(to *nodetest.Node, status int, method, path, body string) {
	c.collector.t.Helper()
	c.traces++
	to.Want(status, method, path, body, "Content-Type", "text/plain", "X-Riak-Meta-Note", "secret",
		"traceparent", fmt.Sprintf("00-%032x-%s-01", c.traces, clientSpan))
}

// lastTrace returns the formatted tree of the last trace.
func (c *tracedCluster) lastTrace() string {
	time.Sleep(3 * time.Second)
	c.collector.mu.Lock()
	defer c.collector.mu.Unlock()
	return c.collector.formatTree(fmt.Sprintf("%032x", c.traces), clientSpan, "", c.roles)
}

func (c *tracedCluster) want(tree string) {
	c.collector.t.Helper()
	if got := c.lastTrace(); got != tree {
		c.collector.t.Errorf("trace:%s\nwant:%s", got, tree)
	}
}

func TestTraceShowsRequestPath(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		c := startTraced(env)
		// This request is not traced. It also fetches the terms of A's leases, without which A refuses a forwarded write once.
		seen := c.d.Want(404, "GET", "/v1"+secretPath, "").Header.Get("X-Cartwheel-Context")
		c.d.Want(204, "DELETE", "/v1"+secretPath, "", "X-Cartwheel-Context", seen)
		c.send(c.d, 204, "PUT", secretPath, "secret")
		c.want(`
D: PUT /buckets/{bucket}/keys/{key} 204
  D: forward A ok
    A: serve forward ok
      A: merge B ok
        B: serve merge ok
      A: merge C ok
        C: serve merge ok
      A: mint A ok`)
		if got := c.d.Want(200, "GET", "/metrics", "").Body; !strings.Contains(got, "cartwheel_spans_sent_total 2\n") {
			t.Errorf("D counts %+v, want 2 spans in its metrics", c.d.Tracer().Stats())
		}
		c.send(c.a, 200, "GET", secretPath+"?r=3", "")
		c.want(`
A: GET /buckets/{bucket}/keys/{key} 200
  A: read A ok
  A: read digest B ok
    B: serve read ok
  A: read digest C ok
    C: serve read ok`)
		c.send(c.a, 501, "secret", secretPath, "")
		c.want("\nA: HTTP /buckets/{bucket}/keys/{key} _OTHER 501 !")
		c.send(c.a, 404, "GET", "/secret", "")
		c.a.Stop() // Stopping flushes the spans.
		c.want("\nA: GET 404")
	})
}

func TestTraceWithOneOwnerDownAndOneWithoutTracing(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		c := startTraced(env)
		c.b.Stop()
		cfg := c.b.Config
		cfg.Traces.URL = ""
		c.b = env.Start(cfg)
		env.Await("B to be back", func() bool { return nodetest.AllConnected([]*nodetest.Node{c.a, c.b, c.c, c.d}) })
		time.Sleep(30 * time.Second)
		c.c.Stop()
		env.AwaitDown([]*nodetest.Node{c.a, c.b, c.d}, c.c)
		c.send(c.d, 503, "PUT", secretPath+"?pw=3", "secret")
		got := c.lastTrace()
		c.send(c.a, 204, "PUT", secretPath+"?w=3", "secret")
		got += c.lastTrace()
		for _, line := range []string{"D: forward A unsatisfied !", "A: serve forward unsatisfied !", "A: merge B ok", "A: merge D C ok"} {
			if !strings.Contains(got, line) || strings.Contains(got, "B: ") {
				t.Errorf("traces:%s\nwant %q, and no span of B", got, line)
			}
		}
	})
}

func TestTraceOfManyKeysIsBounded(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		c := startTraced(env)
		span := c.a.Tracer().Request(http.Header{"Traceparent": {fmt.Sprintf("00-%032x-%s-01", 1, clientSpan)}})
		ctx, view, calls := span.Into(t.Context()), c.a.View(), 0
		for ; calls < 1000 && c.a.TracedView(ctx, view) != view; calls++ {
			span.Child(true)
		}
		if calls != 256 {
			t.Errorf("%d calls are traced, want 256", calls)
		}
	})
}
