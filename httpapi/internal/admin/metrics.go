package admin

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"cartwheel/internal/base/metric"
	"cartwheel/internal/monitor/status"
	"cartwheel/ring"
)

// registerCollectors registers the metrics of the build, the node, the Go runtime and the process.
// It also sets g.exposition to a handler that serves the registry.
func (g *Group) registerCollectors(registry *prometheus.Registry) {
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "cartwheel_build_info", Help: "Always 1. The version label is the version of the binary.",
		ConstLabels: prometheus.Labels{"version": g.cfg.Version}})
	build.Set(1)
	registry.MustRegister(build, nodeCollector{g.cfg.Node},
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	g.exposition = promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
}

// nodeCollector is a prometheus.Collector that exports the node's status and samples on each
// scrape.
type nodeCollector struct{ node Node }

var (
	descReadRepairs = prometheus.NewDesc("cartwheel_read_repairs_total", "Replicas updated by read repair.", nil, nil)
	descInFlight    = prometheus.NewDesc("cartwheel_requests_in_flight", "Object requests that are currently in flight.", nil, nil)
	descRing        = prometheus.NewDesc("cartwheel_ring_version", "Version of the ring, "+
		"or 0 if this node has not joined a cluster yet.", nil, nil)
	descOwned    = prometheus.NewDesc("cartwheel_partitions_owned", "Partitions that this node owns.", nil, nil)
	descReadOnly = prometheus.NewDesc("cartwheel_storage_fenced", "1 if the store is in read-only mode, otherwise 0.", nil, nil)
	descMembers  = prometheus.NewDesc("cartwheel_members", "Cluster members, by state.", []string{"state"}, nil)
	descN        = prometheus.NewDesc("cartwheel_replication_factor", "The cluster's current N, and its next N during a change of N.",
		[]string{"state", "per_zone"}, nil)
	descZoneLag = prometheus.NewDesc("cartwheel_zone_lag_seconds",
		"Time for which this node has known that a replica in the zone is missing writes, 0 if the zone is in sync, or -1 if unknown.", []string{"zone"}, nil)
)

// Describe implements prometheus.Collector.
func (c nodeCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descReadRepairs, descInFlight, descRing, descOwned, descReadOnly, descMembers, descN, descZoneLag} {
		ch <- d
	}
	for _, s := range c.node.Samples() {
		ch <- describeSample(s)
	}
}

// describeSample returns the Prometheus descriptor of s, whose name gets the prefix "cartwheel_".
func describeSample(s Sample) *prometheus.Desc {
	return prometheus.NewDesc("cartwheel_"+s.Name, s.Help, nil, s.Labels)
}

// Collect implements prometheus.Collector.
func (c nodeCollector) Collect(ch chan<- prometheus.Metric) {
	status, ring := c.node.Status(), c.node.Ring()
	var version uint64
	var owned, alive, dead int
	if ring != nil {
		c.collectReplication(ch, ring, status)
		version = ring.Version()
		if self, ok := ring.Index(status.UUID); ok {
			owned = ring.Replicas(self)
		}
		for _, m := range ring.Members() {
			if status.Members[m.UUID].Alive {
				alive++
			} else {
				dead++
			}
		}
	}
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	ch <- prometheus.MustNewConstMetric(descReadRepairs, prometheus.CounterValue, float64(status.Quorum.ReadRepairs))
	gauge(descInFlight, float64(status.Quorum.InFlight))
	gauge(descRing, float64(version))
	gauge(descOwned, float64(owned))
	gauge(descReadOnly, metric.Bool(status.Fenced != ""))
	gauge(descMembers, float64(alive), "alive")
	gauge(descMembers, float64(dead), "unreachable")
	for _, s := range c.node.Samples() {
		kind := prometheus.CounterValue
		if s.Gauge {
			kind = prometheus.GaugeValue
		}
		ch <- prometheus.MustNewConstMetric(describeSample(s), kind, s.Value)
	}
}

// collectReplication exports the cluster's N and the lag of each zone.
func (c nodeCollector) collectReplication(ch chan<- prometheus.Metric, r *ring.Ring, local status.Snapshot) {
	exportN := func(state string, n ring.Replication) {
		ch <- prometheus.MustNewConstMetric(descN, prometheus.GaugeValue, float64(n.N), state, strconv.FormatBool(n.PerZone))
	}
	exportN("current", r.Replication())
	if next, ok := r.NextReplication(); ok {
		exportN("next", next)
	}
	for zone, lag := range status.ZoneLag(r.Members(), local, c.node.Repair(), time.Now()) {
		ch <- prometheus.MustNewConstMetric(descZoneLag, prometheus.GaugeValue, float64(lag), zone)
	}
}
