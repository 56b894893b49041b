package tracing

import (
	"bufio"
	"compress/gzip"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/certs"
)

const sampledParent = "00-0123456789abcdef0123456789abcdef-00000000000000aa-01"

// exportOne exports one span to a fake collector that sends the given responses in order, and then
// repeats the last one. It returns the times of the attempts.
func exportOne(t *testing.T, cfg Config, inspect func(*http.Request), responses ...string) (attempts []time.Time, stats Stats) {
	cfg.URL, cfg.Share, cfg.Logger = "http://collector.test", 1, slog.New(slog.DiscardHandler)
	cfg.Dial = func(context.Context, string, string) (net.Conn, error) {
		response := responses[min(len(attempts), len(responses)-1)]
		if attempts = append(attempts, time.Now()); response == "refused" {
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		}
		here, there := net.Pipe()
		go func() {
			defer there.Close()
			if r, err := http.ReadRequest(bufio.NewReader(there)); err == nil {
				inspect(r)
				io.Copy(io.Discard, r.Body)
				if response != "closed" {
					io.WriteString(there, "HTTP/1.0 "+response+"\r\n\r\n")
				}
			}
		}()
		return here, nil
	}
	tracer, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer tracer.Close()
	tracer.Request(http.Header{"Traceparent": {sampledParent}, "Tracestate": {"user=secret"}}).End("GET", false)
	time.Sleep(retryTimeout + 2*exportInterval)
	synctest.Wait()
	return attempts, tracer.Stats()
}

func TestTransientFailuresAreRetried(t *testing.T) {
	for _, c := range []struct {
		responses []string
		attempts  int
		sent      uint64
		pause     time.Duration // minimum time between the first and the last attempt
	}{
		{[]string{"429", "502", "503", "504", "200"}, 5, 1, 3 * time.Second},
		{[]string{"refused", "closed", "200"}, 3, 1, initialBackoff},
		{[]string{"503 Busy\r\nRetry-After: 20", "200"}, 2, 1, 20 * time.Second},
		{[]string{"429 Busy\r\nRetry-After: Sat, 01 Jan 2000 00:00:21 GMT", "200"}, 2, 1, 19 * time.Second},
		{[]string{"503 Busy\r\nRetry-After: 3600"}, 1, 0, 0},
		{[]string{"500"}, 1, 0, 0},
		{[]string{"400"}, 1, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			attempts, stats := exportOne(t, Config{}, func(*http.Request) {}, c.responses...)
			if len(attempts) != c.attempts || stats != (Stats{c.sent, 1 - c.sent}) || attempts[len(attempts)-1].Sub(attempts[0]) < c.pause {
				t.Errorf("%q: attempts at %v, %+v", c.responses, attempts, stats)
			}
		})
	}
}

func TestRetriesOfOneBatchEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts, stats := exportOne(t, Config{}, func(*http.Request) {}, "503")
		if len(attempts) < 5 || stats != (Stats{Dropped: 1}) {
			t.Errorf("attempts at %v, %+v", attempts, stats)
		}
	})
}

// exportedRequest returns the request in which a collector receives one span, and its uncompressed body.
func exportedRequest(t *testing.T, cfg Config) (request *http.Request, body string) {
	synctest.Test(t, func(t *testing.T) {
		_, stats := exportOne(t, cfg, func(r *http.Request) {
			var content io.Reader = r.Body
			if r.Header.Get("Content-Encoding") == "gzip" {
				content, _ = gzip.NewReader(r.Body)
			}
			data, _ := io.ReadAll(content)
			request, body = r, string(data)
		}, "200")

		if stats.Sent != 1 {
			t.Fatalf("%+v", stats)
		}
	})
	return request, body
}

func TestVariablesThatTheSDKReads(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "https://other.test/x")
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "x-key=a%20b+c=")
	t.Setenv("OTEL_EXPORTER_OTLP_TRACES_COMPRESSION", "gzip")
	t.Setenv("OTEL_SERVICE_NAME", "carts")
	t.Setenv("OTEL_RESOURCE_ATTRIBUTES", "service.name=other,team=shop")
	t.Setenv("OTEL_TRACES_SAMPLER", "always_off")

	r, body := exportedRequest(t, Config{ExactURL: true, UsesExporterVariables: true, Node: "n1"})
	if r.URL.Path != "/" || r.Header.Get("X-Key") != "a b+c=" || r.Header.Get("Content-Encoding") != "gzip" {
		t.Errorf("the collector got %s, %v", r.URL, r.Header)
	}
	for _, value := range []string{`"carts"`, `"shop"`, `"n1"`} {
		if !strings.Contains(body, value) {
			t.Errorf("the resource lacks %s: %s", value, body)
		}
	}

	r, _ = exportedRequest(t, Config{})
	if r.URL.Path != "/v1/traces" || r.Header.Get("X-Key") != "" || r.Header.Get("Content-Encoding") != "" {
		t.Errorf("the variables are for another collector, but this one got %s, %v", r.URL, r.Header)
	}
}

func TestInheritedCertificateAllowsPlainHTTP(t *testing.T) {
	dir := t.TempDir()
	if _, err := certs.Init(dir, certs.Plan{Days: 1, Nodes: []certs.Node{{Name: "a", Hosts: []string{"a.test"}}}}); err != nil {
		t.Fatal(err)
	}
	t.Setenv("OTEL_EXPORTER_OTLP_CERTIFICATE", filepath.Join(dir, "a", "ca.crt"))

	exportedRequest(t, Config{UsesExporterVariables: true}) // It fails unless the span arrives.
}

func TestEncodingsOmitTheClientsTraceState(t *testing.T) {
	for contentType, cfg := range map[string]Config{"application/json": {}, "application/x-protobuf": {Protobuf: true}} {
		r, body := exportedRequest(t, cfg)
		if r.Header.Get("Content-Type") != contentType || !strings.Contains(body, "GET") || strings.Contains(body, "secret") {
			t.Errorf("the collector got %v and %q, want %s", r.Header, body, contentType)
		}
	}
}

func TestSDKWarningsQuoteNoValue(t *testing.T) {
	log := new(strings.Builder)
	LogSDKProblems(slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug})))
	defer LogSDKProblems(slog.Default())

	for name, value := range map[string]string{
		"OTEL_EXPORTER_OTLP_HEADERS": `a=secret%,"k=secret",secret`, "OTEL_EXPORTER_OTLP_ENDPOINT": "http://me:secret@c:port",
		"OTEL_EXPORTER_OTLP_COMPRESSION": "secret", "OTEL_RESOURCE_ATTRIBUTES": "a=b,secret",
	} {
		t.Run(name, func(t *testing.T) {
			log.Reset()
			t.Setenv(name, value)

			exportedRequest(t, Config{UsesExporterVariables: true})
			if got := log.String(); !strings.Contains(got, "WARN") || strings.Contains(got, "secret") {
				t.Errorf("the log is %q", got)
			}
		})
	}
}
