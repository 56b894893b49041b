package tracing

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/go-logr/logr/funcr"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

const (
	maxQueued      = 8192 // spans that have ended and are not exported yet; further ones are dropped
	maxBatch       = 512
	exportInterval = time.Second
	flushTimeout   = 2 * time.Second
)

// Tracer creates the spans of one node and exports them. It is safe for concurrent use, and must be
// closed.
type Tracer struct {
	provider *sdk.TracerProvider
	spans    trace.Tracer
	exporter *exporter
	pending  pendingAnnouncements
	inFlight inFlightCounts
}

// Stats counts the spans that the collector accepted and the spans that were dropped.
type Stats struct{ Sent, Dropped uint64 }

// New returns a Tracer and starts its sender goroutine. It does not check that the collector is
// reachable.
func New(cfg Config) (*Tracer, error) {
	defaults := resource.NewSchemaless(attribute.String("service.name", "cartwheel"),
		attribute.String("service.instance.id", cfg.Node), attribute.String("service.version", cfg.Version))
	process, err := resource.Merge(defaults, resource.Environment())
	if err != nil {
		return nil, fmt.Errorf("describe the node for its traces: %w", err)
	}

	exporter, err := newExporter(cfg)
	if err != nil {
		return nil, err
	}

	batches := sdk.NewBatchSpanProcessor(exporter,
		sdk.WithMaxQueueSize(maxQueued), sdk.WithMaxExportBatchSize(maxBatch), sdk.WithBatchTimeout(exportInterval))
	provider := sdk.NewTracerProvider(sdk.WithResource(process), sdk.WithSpanProcessor(countedQueue{batches, exporter}),
		sdk.WithSampler(sdk.ParentBased(sdk.TraceIDRatioBased(cfg.Share))))

	t := &Tracer{provider: provider, spans: provider.Tracer("cartwheel"), exporter: exporter}
	t.inFlight.byMember = map[string]int{}
	return t, nil
}

// LogSDKProblems sends the SDK's warnings, such as those about its variables, to log instead of the standard error.
// It applies to the whole process.
func LogSDKProblems(log *slog.Logger) {
	warn := func(_, problem string) { log.Warn("the OpenTelemetry SDK reports a problem", "err", problem) }

	otel.SetLogger(funcr.New(warn, funcr.Options{Verbosity: 1}))
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { warn("", err.Error()) }))
}

// Stats returns the counters, which are zero for a nil Tracer.
func (t *Tracer) Stats() Stats {
	if t == nil {
		return Stats{}
	}
	return Stats{Sent: t.exporter.sent.Load(), Dropped: t.exporter.dropped.Load()}
}

// Close exports the queued spans, and drops those that are still unsent after two seconds. It may
// be called more than once.
func (t *Tracer) Close() {
	defer time.AfterFunc(flushTimeout, t.exporter.abort).Stop()

	// With a deadline, Shutdown would return before its goroutine has exited. Without one, it cannot fail.
	_ = t.provider.Shutdown(context.Background())
}

// countedQueue drops spans before the SDK's queue is full, because the SDK does not say how many it drops.
type countedQueue struct {
	sdk.SpanProcessor
	exporter *exporter
}

func (q countedQueue) OnEnd(s sdk.ReadOnlySpan) {
	if q.exporter.queued.Add(1) <= maxQueued {
		q.SpanProcessor.OnEnd(s)
		return
	}

	q.exporter.queued.Add(-1)
	q.exporter.dropped.Add(1)
	q.exporter.hasOverflowed.Store(true)
}
