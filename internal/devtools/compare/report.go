package main

import (
	"slices"
	"time"

	"cartwheel/internal/tools/bench/result"
)

// reportSchema identifies the JSON format of the report. Within one schema, fields may be added,
// but are never renamed, removed or given another meaning.
const reportSchema = "cartwheel-peers/3"

// Report holds the settings and results of a comparison.
type Report struct {
	Schema     string         `json:"schema"`
	StartedAt  time.Time      `json:"began"`
	Seconds    float64        `json:"seconds"`
	Command    string         `json:"command"`
	Machine    result.Machine `json:"machine"`
	FileSystem string         `json:"file_system"` // the file system of the data directories
	// FsyncMicros is the median duration of an fsync on that file system, measured before any
	// server started.
	FsyncMicros float64          `json:"fsync_us"`
	Load        Settings         `json:"load"`
	Large       LargeSettings    `json:"large_values,omitzero"`
	Batches     BatchSettings    `json:"batches,omitzero"`
	MoreData    MoreDataSettings `json:"more_data,omitzero"`
	Systems     []SystemReport   `json:"systems"`
	Rows        []Row            `json:"rows"`
	Samples     []Sample         `json:"samples"`            // the measurements from which Rows is computed
	Failures    *FailureReport   `json:"failures,omitempty"` // replaces Rows and Samples with --failures
	Overload    *OverloadReport  `json:"overload,omitempty"` // replaces Rows and Samples with --overload
	Missing     []string         `json:"missing,omitempty"`
}

// Settings describes the load, which is the same for all systems.
type Settings struct {
	Clients int     `json:"clients"`
	Keys    int     `json:"keys"`
	Bytes   int     `json:"value_bytes"`
	WarmUp  float64 `json:"warm_up_seconds"`
	For     float64 `json:"for_seconds"`
	Rounds  int     `json:"rounds"`
	Trials  int     `json:"turns"`
}

// LargeSettings describes the writes of large values. A size of 0 skips them.
type LargeSettings struct {
	Clients int `json:"clients"`
	Bytes   int `json:"value_bytes"`
}

// BatchSettings describes the trials of batches, which are skipped if there are no clients.
type BatchSettings struct {
	Clients int `json:"clients"`
	Keys    int `json:"keys"` // per batch
}

// SystemReport describes a system's version and how it was run.
type SystemReport struct {
	Name    string `json:"name"`
	Version string `json:"version"`
	Setting string `json:"setting"`
	// Commands holds the command lines of the servers in the last round, with DIR in place of the
	// data directory.
	Commands []string `json:"commands"`
}

// These are the phases to which a sample can belong.
const (
	phaseMax   = "max"   // closed loop at the highest rate that the clients reach
	phaseBatch = "batch" // closed loop in which single requests and batches alternate
	phaseLarge = "large" // closed loop with large values and its own number of clients
)

// Sample is the result of one trial. For batches, the rate and the CPU times refer to keys, while the
// counts and latencies refer to whole batches.
type Sample struct {
	Round        int     `json:"round"` // from 1
	Trial        int     `json:"turn"`  // within the round, from 1
	System       string  `json:"system"`
	Op           string  `json:"op"`
	Label        string  `json:"label"`
	Phase        string  `json:"phase"`
	Keys         int     `json:"keys"`
	Rate         float64 `json:"rate"` // successful operations per second
	Count        int64   `json:"count"`
	Errors       int64   `json:"errors"`
	Error        string  `json:"error,omitempty"` // the first error
	Unfinished   int64   `json:"unfinished"`
	P50          float64 `json:"p50_us"`
	P99          float64 `json:"p99_us"`
	P999         float64 `json:"p999_us"`
	ServerCPU    float64 `json:"server_cpu_us"`    // CPU time per operation of all server processes
	GeneratorCPU float64 `json:"generator_cpu_us"` // CPU time per operation of the load generator
	DiskReads    float64 `json:"disk_reads"`       // pages of 4 KiB per operation of all server processes
}

// Spread is the median, minimum and maximum of a value over the trials.
type Spread struct {
	Median float64 `json:"median"`
	Min    float64 `json:"min"`
	Max    float64 `json:"max"`
}

// Row summarizes one operation of one system over all rounds.
type Row struct {
	System       string `json:"system"`
	Op           string `json:"op"`
	Label        string `json:"label"`
	Guarantee    string `json:"promises"`
	Phase        string `json:"phase"`
	Keys         int    `json:"keys"`
	Rounds       int    `json:"rounds"`
	Errors       int64  `json:"errors"`
	Unfinished   int64  `json:"unfinished"`
	Rate         Spread `json:"rate"`
	P50          Spread `json:"p50_us"`
	P99          Spread `json:"p99_us"`
	P999         Spread `json:"p999_us"`
	ServerCPU    Spread `json:"server_cpu_us"`
	GeneratorCPU Spread `json:"generator_cpu_us"`
	DiskReads    Spread `json:"disk_reads"`
	// CPURatioToSingle is the servers' CPU time per key of a batch, divided by that of a single request to the same system.
	CPURatioToSingle Spread `json:"server_cpu_against_single,omitzero"`
	// Comparisons has an entry for each reference system that has the same operation, in the order
	// of referenceSystems.
	Comparisons []Comparison `json:"against,omitempty"`
}

// Comparison holds the ratios of a row's values to those of another system. The ratios are computed
// for each trial and then summarized, because the load on the machine changes over time.
type Comparison struct {
	System    string `json:"system"`
	Rate      Spread `json:"rate"`
	P99       Spread `json:"p99"`
	ServerCPU Spread `json:"server_cpu"` // zero if unknown
}

// referenceSystems returns the systems with which the others are compared. The manual quotes the
// ratios to the first one.
func referenceSystems() []string { return []string{etcdName, baselineName} }

// referenceOp returns the operation of a reference system with which an operation is compared.
func referenceOp(reference, op string) string {
	if op == putV1 && reference != baselineName {
		return put
	}
	return op
}

// systemNames returns the distinct system names of the items, in the order of their first
// appearance.
func systemNames[T interface{ systemName() string }](items []T) (all []string) {
	for _, item := range items {
		if !slices.Contains(all, item.systemName()) {
			all = append(all, item.systemName())
		}
	}
	return all
}

func (s *system) systemName() string { return s.name }
func (r Row) systemName() string     { return r.System }

// spreadOf returns the median, minimum and maximum of the values, or the zero Spread if there are
// none. The median of an even number of values is the mean of the middle two.
func spreadOf(values []float64) Spread {
	if len(values) == 0 {
		return Spread{}
	}
	v := slices.Sorted(slices.Values(values))
	n := len(v)
	return Spread{(v[(n-1)/2] + v[n/2]) / 2, v[0], v[n-1]}
}

// computeRows fills in the rows of order with the statistics of their samples, and omits the rows
// that have no samples.
func computeRows(samples []Sample, order []Row) (all []Row) {
	pick := func(system, op string, row Row) (found []Sample) {
		for _, s := range samples {
			if s.System == system && s.Op == op && s.Phase == row.Phase {
				found = append(found, s)
			}
		}
		return found
	}
	for _, row := range order {
		rowSamples := pick(row.System, row.Op, row)
		if len(rowSamples) == 0 {
			continue
		}
		summarize := func(value func(Sample) float64) Spread {
			var values []float64
			for _, s := range rowSamples {
				values = append(values, value(s))
			}
			return spreadOf(values)
		}
		for _, s := range rowSamples {
			if s.Trial <= 1 {
				row.Rounds++
			}
			row.Errors += s.Errors
			row.Unfinished += s.Unfinished
		}
		row.Rate = summarize(sampleRate)
		row.P50 = summarize(func(s Sample) float64 { return s.P50 })
		row.P99 = summarize(sampleP99)
		row.P999 = summarize(func(s Sample) float64 { return s.P999 })
		row.ServerCPU = summarize(sampleServerCPU)
		row.GeneratorCPU = summarize(func(s Sample) float64 { return s.GeneratorCPU })
		row.DiskReads = summarize(func(s Sample) float64 { return s.DiskReads })
		row.CPURatioToSingle = trialRatios(rowSamples, pick(row.System, singleOpOf(row.Op), row), sampleServerCPU)
		for _, base := range referenceSystems() {
			if against := pick(base, referenceOp(base, row.Op), row); base != row.System && len(against) > 0 {
				row.Comparisons = append(row.Comparisons, Comparison{
					base, trialRatios(rowSamples, against, sampleRate), trialRatios(rowSamples, against, sampleP99), trialRatios(rowSamples, against, sampleServerCPU)})
			}
		}
		all = append(all, row)
	}
	return all
}

func sampleRate(s Sample) float64 { return s.Rate }
func sampleP99(s Sample) float64  { return s.P99 }

// sampleServerCPU returns the servers' CPU time per operation, in microseconds.
func sampleServerCPU(s Sample) float64 { return s.ServerCPU }

// trialRatios divides the value of each sample by that of the reference sample from the same round
// and trial, and returns the spread of these ratios. It returns the zero Spread if no trial has
// both samples.
func trialRatios(samples, reference []Sample, value func(Sample) float64) Spread {
	var ratios []float64
	for _, m := range samples {
		for _, a := range reference {
			if a.Round == m.Round && a.Trial == m.Trial && value(a) > 0 {
				ratios = append(ratios, value(m)/value(a))
			}
		}
	}
	return spreadOf(ratios)
}
