package bench

import (
	"bufio"
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"cartwheel/internal/tools/bench/result"
)

// These are the standard Prometheus metrics of a node's process.
const (
	metricCPU   = "process_cpu_seconds_total"
	metricRSS   = "process_resident_memory_bytes"
	metricStart = "process_start_time_seconds"
)

// maxMetricsBytes limits how much of a node's metrics page is read.
const maxMetricsBytes = 8 << 20

// parseMetrics parses the Prometheus text format and returns the values by metric name. The name of
// a metric with labels includes those labels. Values that are negative or not finite are skipped.
func parseMetrics(r io.Reader) (map[string]float64, error) {
	values := map[string]float64{}
	lines := bufio.NewScanner(io.LimitReader(r, maxMetricsBytes))
	for lines.Scan() {
		fields := strings.Fields(lines.Text()) // name, value, and an optional timestamp
		if len(fields) < 2 {
			continue
		}
		if v, err := strconv.ParseFloat(fields[1], 64); err == nil && v >= 0 && v <= math.MaxFloat64 {
			values[fields[0]] = v
		}
	}
	return values, lines.Err()
}

// usageSample is the resource usage of the nodes and of this process at one moment.
type usageSample struct {
	nodes        []map[string]float64 // metrics, indexed like usageMeter.nodes; nil if unavailable
	generatorCPU time.Duration
	machine      machineTimes
}

// usageMeter measures the CPU time and memory that the nodes and the load generator use.
type usageMeter struct {
	nodes   []node
	clients []*http.Client // indexed like nodes
}

func (c Config) newUsageMeter(nodes []node) *usageMeter {
	m := &usageMeter{nodes: nodes}
	for _, n := range nodes {
		m.clients = append(m.clients, c.newHTTPClient(n))
	}
	return m
}

func (m *usageMeter) close() {
	for _, c := range m.clients {
		c.CloseIdleConnections()
	}
}

// takeSample reads the metrics of all nodes concurrently, and the CPU time of this process. A node
// that does not respond has no metrics in the sample.
func (m *usageMeter) takeSample(ctx context.Context) usageSample {
	r := usageSample{nodes: make([]map[string]float64, len(m.nodes)), generatorCPU: processCPUTime(), machine: readMachineTimes()}
	var wg sync.WaitGroup
	for i, n := range m.nodes {
		wg.Go(func() {
			if values, err := fetchMetrics(ctx, m.clients[i], n.URL); err == nil {
				r.nodes[i] = values
			}
		})
	}
	wg.Wait()
	return r
}

// fetchMetrics reads and parses the /metrics page of the node at url.
func fetchMetrics(ctx context.Context, web *http.Client, url string) (map[string]float64, error) {
	if !strings.Contains(url, "://") {
		url = "http://" + url
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimRight(url, "/")+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	resp, err := web.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, errors.New(resp.Status)
	}
	return parseMetrics(resp.Body)
}

// usageBetween returns the CPU time that each node and the load generator used between two samples,
// and their resident memory at the end.
func (m *usageMeter) usageBetween(from, to usageSample) (nodes []result.Usage, generator result.Usage) {
	for i, n := range m.nodes {
		nodes = append(nodes, result.Usage{Name: n.Name, CPUSeconds: cpuSecondsBetween(from.nodes[i], to.nodes[i]), RSSBytes: int64(to.nodes[i][metricRSS])})
	}
	memory := parseKilobytes(procField("/proc/self/status", "VmRSS"))
	return nodes, result.Usage{Name: "generator", CPUSeconds: (to.generatorCPU - from.generatorCPU).Seconds(), RSSBytes: memory}
}

// cpuSecondsBetween returns the CPU time that a node used between two readings of its metrics. It
// returns 0 if that time is unknown, for example because the node was restarted in between.
func cpuSecondsBetween(from, to map[string]float64) float64 {
	if !isSameProcess(from, to) {
		return 0
	}
	return max(0, to[metricCPU]-from[metricCPU])
}

// isSameProcess reports whether two readings of a node's metrics both have the CPU time of one process.
func isSameProcess(from, to map[string]float64) bool {
	_, hasBefore := from[metricCPU]
	_, hasAfter := to[metricCPU]
	return hasBefore && hasAfter && from[metricStart] == to[metricStart]
}

// processCPUTime returns the user and system CPU time of this process, or 0 if it cannot be read.
func processCPUTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
