package tracing

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

// newTestTracer returns a tracer and its log. The fake collector sends response for each request.
// For "down" it refuses connections, and for "unresponsive" it never responds.
func newTestTracer(t *testing.T, share float64, response string) (*Tracer, *strings.Builder) {
	serve := func(c net.Conn) {
		defer c.Close()
		r, err := http.ReadRequest(bufio.NewReader(c))
		if err != nil {
			return
		}
		if _, password, _ := r.BasicAuth(); password != "secret" || r.URL.String() != "/secret?key=secret" {
			t.Errorf("the collector got %s with the password %q", r.URL, password)
		}
		io.Copy(io.Discard, r.Body)
		if response == "unresponsive" {
			io.Copy(io.Discard, c)
		}
		io.WriteString(c, response)
	}
	log := new(strings.Builder)
	tracer, err := New(Config{
		URL: "HTTP://me:secret@collector.test/secret?key=secret", Share: share, Logger: slog.New(slog.NewTextHandler(log, nil)),
		Dial: func(context.Context, string, string) (net.Conn, error) {
			if response == "down" {
				return nil, errors.New("connection refused")
			}
			here, there := net.Pipe()
			go serve(there)
			return here, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(tracer.Close)
	return tracer, log
}

func TestEachSpanIsSentOrCountedAsDropped(t *testing.T) {
	const ok = "HTTP/1.0 200 OK\r\nContent-Type: application/json\r\n\r\n"
	for _, c := range []struct {
		response, logged string
		sent             uint64
	}{
		{ok, "", 9},
		{ok + `{"partialSuccess":{}}`, "", 9},
		{ok + `{"partialSuccess":{"rejectedSpans":"1"}}`, "1 spans rejected", 6},
		{ok + `{"partialSuccess":{"errorMessage":"only a warning"}}`, "", 9},
		{ok + `{"partialSuccess":{"rejectedSpans":99}}`, "99 spans rejected", 0},
		{ok + strings.Repeat(" ", 2*maxResponseBytes), "too large", 0},
		{"HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\n<p>", "not a valid OTLP", 0},
		{"HTTP/1.0 401 No\r\n\r\nthe token secret is unknown", "401", 0},
		{"HTTP/1.0 307 Go\r\nLocation: /elsewhere\r\n\r\n", "307", 0},
		{"HTTP/1.0 503 No\r\n\r\n", "Service Unavailable", 0},
		{"\x00\x00\x06\x04\n", "malformed", 0},
		{"down", "refused", 0},
		{"unresponsive", "exceeded", 0}, // net/http words its timeout in two ways.
	} {
		synctest.Test(t, func(t *testing.T) {
			tracer, log := newTestTracer(t, 1, c.response)
			for range 3 { // Close sends the last three
				time.Sleep(time.Minute + time.Millisecond)
				for range 3 {
					tracer.Request(nil).End("GET", false)
				}
			}
			tracer.Close()
			if got := tracer.Stats(); got != (Stats{Sent: c.sent, Dropped: 9 - c.sent}) {
				t.Errorf("%.70q: %+v, want %d of 9 sent", c.response, got, c.sent)
			}
			got := log.String()
			if strings.Count(got, "\n") != min(1, len(c.logged)) || !strings.Contains(got, c.logged) || strings.Contains(got, "secret") {
				t.Errorf("%.70q: log %q, want %q", c.response, got, c.logged)
			}
		})
	}
}

func TestUnresponsiveCollectorBlocksNeitherRequestsNorClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracer, _ := newTestTracer(t, 1, "unresponsive")
		start := time.Now()
		for range 2 * maxQueued {
			tracer.Request(nil).End("GET", false)
		}
		if got := tracer.Stats(); got.Dropped < maxQueued-maxBatch || time.Since(start) != 0 {
			t.Errorf("%+v after %v", got, time.Since(start))
		}
		tracer.Close()
		if got := tracer.Stats(); got.Dropped != 2*maxQueued || time.Since(start) > flushTimeout {
			t.Errorf("closed with %+v after %v", got, time.Since(start))
		}
	})
}

func parentOf(s *Span) trace.SpanContext { return s.recorded.(sdk.ReadOnlySpan).Parent() }

func isChildOf(child, parent *Span) bool {
	return parentOf(child).WithRemote(false).Equal(parent.recorded.SpanContext())
}

func TestNilTracerAllocatesNothing(t *testing.T) {
	var off *Tracer
	header := http.Header{"Traceparent": {sampledParent}}

	allocations := testing.AllocsPerRun(10, func() {
		if off.Request(header) != nil || off.Serve("n1", nil) != nil {
			t.Error("a request has a span")
		}
	})
	if allocations != 0 {
		t.Errorf("a request takes %v allocations", allocations)
	}
}

func TestValidTraceparentOverridesSampling(t *testing.T) {
	const id = "0123456789abcdef0123456789abcdef"
	never, _ := newTestTracer(t, 0, "down")
	always, _ := newTestTracer(t, 1, "down")
	header := func(text string) http.Header { return http.Header{"Traceparent": {text}} }
	if s := never.Request(header("00-" + id + "-00000000000000aa-01")); s == nil || parentOf(s).TraceID().String() != id || parentOf(s).SpanID()[7] != 0xaa {
		t.Errorf("a sampled trace continues as %+v", s)
	}
	if always.Request(header("00-"+id+"-00000000000000aa-00")) != nil {
		t.Error("a trace that is not sampled has a span")
	}
	for _, bad := range []string{"", "\xff", "00-" + id, "00-" + id + "-0000000000000000-01"} {
		if s := always.Request(header(bad)); never.Request(header(bad)) != nil || s == nil || parentOf(s).IsValid() {
			t.Errorf("%q is not ignored", bad)
		}
	}
}

func TestAnnouncementIsForOneRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracer, _ := newTestTracer(t, 1, "down")
		span, request := tracer.Request(nil), []byte("read k")
		announcement, _ := span.Announce("n2", request)
		if tracer.Hear("n1", announcement[:announceBytes-1]) == nil || tracer.Hear("n1", announcement) != nil {
			t.Error("want an error for the short announcement alone")
		}
		if tracer.Serve("n3", request) != nil || tracer.Serve("n1", []byte("read l")) != nil {
			t.Error("another request got the span")
		}
		if s := tracer.Serve("n1", request); s == nil || !isChildOf(s, span) || tracer.Serve("n1", request) != nil {
			t.Errorf("the request got %+v, or its repetition a span", s)
		}
		for i := range 2 * maxPending {
			tracer.Hear(fmt.Sprint(i%2), announcement)
		}
		time.Sleep(2 * pendingTTL)
		if kept := len(tracer.pending.waiting); kept != maxPending || tracer.Serve("1", request) != nil {
			t.Errorf("%d announcements were kept, or an expired one was used", kept)
		}
	})
}

func TestAnnouncementsInFlightAreLimitedPerMember(t *testing.T) {
	tracer, _ := newTestTracer(t, 1, "down")
	span := tracer.Request(nil)
	var done func()
	for range maxInFlight {
		_, done = span.Announce("n2", nil)
	}
	over, _ := span.Announce("n2", nil)
	other, _ := span.Announce("n3", nil)
	done()
	if again, _ := span.Announce("n2", nil); over != nil || other == nil || again == nil {
		t.Errorf("over the bound %x, to another member %x, after a response %x", over, other, again)
	}
}

func TestInvalidConfig(t *testing.T) {
	for _, c := range []Config{
		{URL: "collector:4318"}, {URL: "grpc://me:secret@collector"}, {URL: "http://:4318"}, {URL: "http://me:secret@c:port"},
		{Share: -1}, {Share: 10}, {Share: math.NaN()},
	} {
		if err := c.Validate(); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q, %v: %v", c.URL, c.Share, err)
		}
	}
}
