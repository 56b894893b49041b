// Package metric defines the samples that components export at /metrics. It keeps the components
// independent of the Prometheus library.
package metric

// Sample is the current value of one metric.
type Sample struct {
	Name  string // without the prefix "cartwheel_"
	Help  string
	Value float64
	Gauge bool // false for a counter

	// Labels may be nil. A component must report the same names and labels on every call,
	// because the metrics are registered once, when the node starts.
	Labels map[string]string
}

// Counter returns a sample of a metric that only increases.
func Counter(name, help string, value float64) Sample {
	return Sample{Name: name, Help: help, Value: value}
}

// Gauge returns a sample of a metric that can increase and decrease.
func Gauge(name, help string, value float64) Sample {
	return Sample{Name: name, Help: help, Value: value, Gauge: true}
}

// Bool returns 1 for true and 0 for false.
func Bool(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
