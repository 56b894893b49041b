package tracing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdk "go.opentelemetry.io/otel/sdk/trace"
)

const (
	exportTimeout    = 5 * time.Second
	initialBackoff   = 750 * time.Millisecond
	retryTimeout     = 30 * time.Second // for all attempts of one batch; meanwhile, new spans fill the queue
	maxResponseBytes = 64 << 10
	// warnQuietPeriod is how long no span must have been lost before another loss is logged.
	warnQuietPeriod = 10 * time.Minute
)

var errQueueOverflow = errors.New("spans are produced faster than the collector accepts them")

// exporter wraps OpenTelemetry's exporter, to count and log the spans that are lost.
type exporter struct {
	otlp      sdk.SpanExporter
	transport collectorTransport
	log       *slog.Logger
	lifetime  context.Context
	abort     context.CancelFunc

	queued        atomic.Int64
	sent, dropped atomic.Uint64
	hasOverflowed atomic.Bool
	lastLoss      time.Time // used only by the SDK's sender goroutine
}

func newExporter(cfg Config) (*exporter, error) {
	endpoint, err := cfg.collectorURL()
	if err != nil {
		return nil, err
	}
	transport := collectorTransport{&http.Transport{DialContext: cfg.Dial, TLSClientConfig: cfg.TLS, MaxResponseHeaderBytes: maxResponseBytes}, endpoint}

	encoding := otlptracehttp.EncodingJSON
	if cfg.Protobuf {
		encoding = otlptracehttp.EncodingProtobuf
	}

	options := []otlptracehttp.Option{
		otlptracehttp.WithEndpointURL(endpoint.Scheme + "://" + endpoint.Host),
		otlptracehttp.WithHTTPClient(&http.Client{Transport: transport, Timeout: cmp.Or(cfg.Timeout, exportTimeout)}),
		otlptracehttp.WithTLSClientConfig(nil), // Otherwise an inherited certificate would make an http:// URL an error.
		otlptracehttp.WithEncoding(encoding),
		otlptracehttp.WithMaxResponseSize(maxResponseBytes),
		otlptracehttp.WithRetry(otlptracehttp.RetryConfig{Enabled: true, InitialInterval: initialBackoff, MaxInterval: retryTimeout, MaxElapsedTime: retryTimeout}),
	}
	if !cfg.UsesExporterVariables {
		options = append(options, otlptracehttp.WithHeaders(nil), otlptracehttp.WithCompression(otlptracehttp.NoCompression))
	}

	otlp, err := otlptracehttp.New(context.Background(), options...)
	if err != nil {
		return nil, fmt.Errorf("create the exporter of traces: %w", err)
	}

	lifetime, abort := context.WithCancel(context.Background())
	return &exporter{otlp: otlp, transport: transport, log: cfg.Logger, lifetime: lifetime, abort: abort}, nil
}

// ExportSpans sends a batch, and handles its errors itself. It logs a loss, including an overflow of the queue, only if no
// span was lost during the preceding warnQuietPeriod.
func (e *exporter) ExportSpans(_ context.Context, batch []sdk.ReadOnlySpan) error {
	ctx, cancel := context.WithTimeout(e.lifetime, retryTimeout)
	defer cancel()
	err := e.otlp.ExportSpans(ctx, batch)

	lost := countLost(len(batch), err)
	e.queued.Add(-int64(len(batch)))
	e.sent.Add(uint64(len(batch) - lost))
	e.dropped.Add(uint64(lost))

	hasOverflowed := e.hasOverflowed.Swap(false)
	if lost == 0 && !hasOverflowed {
		return nil
	}
	if time.Since(e.lastLoss) > warnQuietPeriod {
		e.log.Warn("dropping trace spans; check the collector, or lower --trace-share",
			"collector", e.transport.endpoint.Host, "err", cmp.Or(err, errQueueOverflow))
	}
	e.lastLoss = time.Now()
	return nil
}

func (e *exporter) Shutdown(ctx context.Context) error {
	e.abort()
	e.transport.CloseIdleConnections()
	return e.otlp.Shutdown(ctx)
}

// partialSuccess matches the error for a batch that the collector has accepted in part. That error's type is not exported.
var partialSuccess = regexp.MustCompile(`(?s)OTLP partial success: .*\((\d+) spans rejected\)$`)

// countLost returns how many spans of an export the collector has not accepted.
func countLost(spans int, err error) int {
	if err == nil {
		return 0
	}
	if match := partialSuccess.FindStringSubmatch(err.Error()); match != nil {
		rejected, _ := strconv.Atoi(match[1]) // An overflow yields the largest int.
		return min(rejected, spans)
	}
	return spans
}

// collectorTransport keeps secrets from the exporter, which quotes its URL and the collector's errors in its own errors.
// The exporter also cannot send a URL's password and query, and would follow a redirect with all its headers.
type collectorTransport struct {
	*http.Transport
	endpoint *url.URL
}

func (t collectorTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL = t.endpoint
	if user := t.endpoint.User; user != nil {
		password, _ := user.Password()
		r.SetBasicAuth(user.Username(), password)
	}

	response, err := t.Transport.RoundTrip(r)
	if err != nil {
		return nil, err
	}

	isSuccess := response.StatusCode/100 == 2
	isWebPage := strings.HasPrefix(response.Header.Get("Content-Type"), "text/html")
	if isSuccess && !isWebPage {
		return response, nil
	}

	_ = response.Body.Close() // Nothing was read, so nothing can be lost.
	if isSuccess {
		return nil, errors.New("the response is a web page, and not a valid OTLP/HTTP response")
	}
	response.Header.Del("Location")
	response.Body = io.NopCloser(strings.NewReader(http.StatusText(response.StatusCode)))
	return response, nil
}
