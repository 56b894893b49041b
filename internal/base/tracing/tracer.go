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
	maxQueued   = 8192 // spans; further ones are dropped
	maxBatch    = 512
	sendEvery   = time.Second
	sendWithin  = 5 * time.Second
	flushWithin = 2 * time.Second
	// warnAfter is for how long no span must be lost before a loss is logged again.
	warnAfter = 10 * time.Minute
)

var errSlow = errors.New("spans are produced faster than the collector accepts them")

// Tracer makes the spans of one node and sends them. It is safe for concurrent use, and must be closed.
type Tracer struct {
	cfg      Config
	endpoint *url.URL
	http     *http.Transport
	heard    heard
	told     told

	queue         chan *Span
	overflowed    atomic.Bool
	sent, dropped atomic.Uint64
	lastLoss      time.Time // the sender's own

	sender   sync.WaitGroup
	stopping chan struct{}
	closing  sync.Once
	abort    context.CancelFunc
}

// Stats counts spans that have ended and left the queue, or found it full.
type Stats struct{ Sent, Dropped uint64 }

// New returns a tracer. It does not look whether the collector is there.
func New(cfg Config) (*Tracer, error) {
	endpoint, err := cfg.endpoint()
	if err != nil {
		return nil, err
	}
	ctx, abort := context.WithCancel(context.Background())
	t := &Tracer{
		cfg: cfg, endpoint: endpoint, queue: make(chan *Span, maxQueued), stopping: make(chan struct{}), abort: abort,
		http: &http.Transport{DialContext: cfg.Dial, TLSClientConfig: cfg.TLS, TLSHandshakeTimeout: sendWithin, MaxResponseHeaderBytes: maxAnswer},
	}
	t.told.unanswered = map[string]int{}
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

// Close sends what is queued, and drops what is left after two seconds. It may be called again.
func (t *Tracer) Close() {
	t.closing.Do(func() {
		defer time.AfterFunc(flushWithin, t.abort).Stop()
		close(t.stopping)
		t.sender.Wait()
		t.abort()
		t.http.CloseIdleConnections()
	})
}

func (t *Tracer) enqueue(s *Span) {
	select {
	case t.queue <- s:
	default:
		t.dropped.Add(1)
		t.overflowed.Store(true)
	}
}

func (t *Tracer) run(ctx context.Context) {
	for last := false; !last; {
		var batch []*Span
		if batch, last = t.collect(); len(batch) > 0 {
			t.send(ctx, batch)
		}
	}
}

// collect waits until a batch is full or due. last says that the tracer stops and the queue is empty.
func (t *Tracer) collect() (batch []*Span, last bool) {
	due := time.After(sendEvery)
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

// send exports a batch, and counts and logs the spans that are lost.
func (t *Tracer) send(ctx context.Context, batch []*Span) {
	taken, err := t.postWithRetries(ctx, batch)
	t.sent.Add(uint64(taken))
	t.dropped.Add(uint64(len(batch) - taken))
	if t.overflowed.Swap(false) && err == nil {
		err = errSlow
	}
	if err == nil {
		return
	}
	if time.Since(t.lastLoss) > warnAfter {
		t.cfg.Logger.Warn("dropping trace spans; check the collector, or lower --trace-share", "collector", t.endpoint.Host, "err", err)
	}
	t.lastLoss = time.Now()
}
