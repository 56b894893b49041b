package tracing

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxQueued      = 8192 // spans; further ones are dropped
	maxBatch       = 512
	exportInterval = time.Second
	exportTimeout  = 5 * time.Second
	flushTimeout   = 2 * time.Second
	// warnQuietPeriod is how long no span must have been lost before another loss is logged.
	warnQuietPeriod = 10 * time.Minute
)

var errQueueOverflow = errors.New("spans are produced faster than the collector accepts them")

// Tracer creates the spans of one node and exports them. It is safe for concurrent use, and must be
// closed.
type Tracer struct {
	cfg      Config
	endpoint *url.URL
	http     *http.Transport
	pending  pendingAnnouncements
	inFlight inFlightCounts

	queue         chan *Span
	overflowed    atomic.Bool
	sent, dropped atomic.Uint64
	lastLoss      time.Time // used only by the sender goroutine

	sender   sync.WaitGroup
	stopping chan struct{}
	closing  sync.Once
	abort    context.CancelFunc
}

// Stats counts the spans that the collector accepted and the spans that were dropped.
type Stats struct{ Sent, Dropped uint64 }

// New returns a Tracer and starts its sender goroutine. It does not check that the collector is
// reachable.
func New(cfg Config) (*Tracer, error) {
	endpoint, err := cfg.collectorURL()
	if err != nil {
		return nil, err
	}
	ctx, abort := context.WithCancel(context.Background())
	t := &Tracer{
		cfg: cfg, endpoint: endpoint, queue: make(chan *Span, maxQueued), stopping: make(chan struct{}), abort: abort,
		http: &http.Transport{DialContext: cfg.Dial, TLSClientConfig: cfg.TLS, TLSHandshakeTimeout: exportTimeout, MaxResponseHeaderBytes: maxResponseBytes},
	}
	t.inFlight.byMember = map[string]int{}
	t.sender.Go(func() { t.run(ctx) })
	return t, nil
}

// Stats returns the counters, which are zero for a nil Tracer.
func (t *Tracer) Stats() Stats {
	if t == nil {
		return Stats{}
	}
	return Stats{Sent: t.sent.Load(), Dropped: t.dropped.Load()}
}

// Close exports the queued spans, and drops those that are still unsent after two seconds. It may
// be called more than once.
func (t *Tracer) Close() {
	t.closing.Do(func() {
		defer time.AfterFunc(flushTimeout, t.abort).Stop()
		close(t.stopping)
		t.sender.Wait()
		t.abort()
		t.http.CloseIdleConnections()
	})
}

// enqueue queues a span for export, or drops and counts the span if the queue is full.
func (t *Tracer) enqueue(s *Span) {
	select {
	case t.queue <- s:
	default:
		t.dropped.Add(1)
		t.overflowed.Store(true)
	}
}

// run exports the queued spans in batches, until the tracer is stopping and the queue is empty.
func (t *Tracer) run(ctx context.Context) {
	for last := false; !last; {
		var batch []*Span
		if batch, last = t.nextBatch(); len(batch) > 0 {
			t.exportBatch(ctx, batch)
		}
	}
}

// nextBatch collects queued spans until the batch is full or exportInterval has passed. last is
// true if the tracer is stopping and the queue is empty.
func (t *Tracer) nextBatch() (batch []*Span, last bool) {
	due := time.After(exportInterval)
	for len(batch) < maxBatch {
		select {
		case s := <-t.queue:
			batch = append(batch, s)
		case <-due:
			return batch, false
		case <-t.stopping:
			if len(t.queue) == 0 {
				return batch, true
			}
		}
	}
	return batch, false
}

// exportBatch sends a batch to the collector, and counts the accepted and the lost spans. It logs a
// loss, including an overflow of the queue, only if no span was lost during the preceding
// warnQuietPeriod.
func (t *Tracer) exportBatch(ctx context.Context, batch []*Span) {
	accepted, err := t.postWithRetries(ctx, batch)
	t.sent.Add(uint64(accepted))
	t.dropped.Add(uint64(len(batch) - accepted))
	if t.overflowed.Swap(false) && err == nil {
		err = errQueueOverflow
	}
	if err == nil {
		return
	}
	if time.Since(t.lastLoss) > warnQuietPeriod {
		t.cfg.Logger.Warn("dropping trace spans; check the collector, or lower --trace-share", "collector", t.endpoint.Host, "err", err)
	}
	t.lastLoss = time.Now()
}
