package web

import (
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"cartwheel/internal/monitor/timeseries"
)

// Metrics counts requests. Looking up a Prometheus child by its labels costs more than counting, so
// the request path only uses children that were resolved earlier.
type Metrics struct {
	// Registry holds everything that /metrics exports. Groups may register their own collectors.
	Registry *prometheus.Registry

	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	ops      map[string]*opMetrics // by label; read-only once all routes have been added
	rejected [numReasons]prometheus.Counter
}

// opMetrics holds the resolved children of one operation.
type opMetrics struct {
	codes   [600]atomic.Pointer[prometheus.Counter] // by status, resolved on first use
	seconds prometheus.Observer
}

func newMetrics() *Metrics {
	m := &Metrics{Registry: prometheus.NewRegistry(), ops: map[string]*opMetrics{}}
	m.requests = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "cartwheel_requests_total", Help: "Completed HTTP requests, by operation and status code."}, []string{"op", "code"})
	m.seconds = prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "cartwheel_request_seconds", Help: "Time from receiving the request headers to finishing the response, by operation.",
		// The bounds double from 0.1 ms to 52 s.
		Buckets: prometheus.ExponentialBuckets(0.0001, 2, 20)}, []string{"op"})
	rejected := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "cartwheel_rejected_total", Help: "Rejected HTTP requests, by reason."}, []string{"reason"})
	for r := BadPath; r < numReasons; r++ {
		m.rejected[r] = rejected.WithLabelValues(reasonNames[r])
	}
	for _, op := range []*Op{opOther, OpGet, OpPut, OpDelete, OpUpdate, OpBatch, OpList, OpProps, OpCluster, OpService} {
		m.addOp(op)
	}
	m.Registry.MustRegister(m.requests, m.seconds, rejected)
	return m
}

// AddBudget exports how requests wait for a budget.
func (m *Metrics) AddBudget(name string, b *Budget) {
	labels := prometheus.Labels{"budget": name}
	m.Registry.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "cartwheel_budget_waiting", Help: "Requests that are waiting for memory or for a batch slot.", ConstLabels: labels,
		}, func() float64 { return float64(b.Waiting()) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "cartwheel_budget_waits_total", Help: "Finished waits for memory or for a batch slot.", ConstLabels: labels,
		}, func() float64 { return float64(b.waits.Load()) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "cartwheel_budget_wait_seconds_total", Help: "Time that requests have waited for memory or for a batch slot.", ConstLabels: labels,
		}, func() float64 { return time.Duration(b.waitTime.Load()).Seconds() }),
	)
}

// addOp creates the metrics for a kind of operation, unless its label already has them.
func (m *Metrics) addOp(op *Op) {
	if m.ops[op.Label] == nil {
		m.ops[op.Label] = &opMetrics{seconds: m.seconds.WithLabelValues(op.Label)}
	}
}

// Count records one completed request. op must be predefined or belong to a registered route. A
// status outside the range 100 to 599 is recorded as 500.
func (m *Metrics) Count(op *Op, status int, elapsed time.Duration) {
	if status < 100 || status > 599 {
		status = http.StatusInternalServerError
	}
	om := m.ops[op.Label]
	counter := om.codes[status].Load()
	if counter == nil {
		counter = new(m.requests.WithLabelValues(op.Label, strconv.Itoa(status)))
		om.codes[status].Store(counter)
	}
	(*counter).Inc()
	om.seconds.Observe(elapsed.Seconds())
}

// Totals returns the numbers of reads, writes and failed requests since the process started, and
// the latency histogram of the reads and writes. The other fields of the result are zero.
func (m *Metrics) Totals() timeseries.Totals {
	var t timeseries.Totals
	for label, om := range m.ops {
		for status := range om.codes {
			counter := om.codes[status].Load()
			if counter == nil {
				continue
			}
			n := int64(readMetric(*counter).GetCounter().GetValue())
			switch label {
			case OpGet.Label:
				t.Reads += n
			case OpPut.Label, OpDelete.Label, OpUpdate.Label:
				t.Writes += n
			}
			if status >= 500 && label != OpService.Label {
				t.Failed += n
			}
		}
	}
	for _, op := range []*Op{OpGet, OpPut, OpDelete, OpUpdate} {
		t.Latency = t.Latency.Plus(latencyOf(readMetric(m.ops[op.Label].seconds).GetHistogram()))
	}
	return t
}

// readMetric returns the current value of a Prometheus counter or histogram.
func readMetric(v any) *dto.Metric {
	var d dto.Metric
	if err := v.(interface{ Write(*dto.Metric) error }).Write(&d); err != nil {
		panic("httpapi: cannot read a metric: " + err.Error()) // Write fails only for invalid labels.
	}
	return &d
}

// latencyOf converts the cumulative buckets of a Prometheus histogram into one count per bucket.
func latencyOf(h *dto.Histogram) timeseries.Histogram {
	l := make(timeseries.Histogram, 0, timeseries.NumBounds+1)
	below := uint64(0)
	for _, b := range h.GetBucket() {
		l = append(l, int64(b.GetCumulativeCount()-below))
		below = b.GetCumulativeCount()
	}
	return append(l, int64(h.GetSampleCount()-below))
}
