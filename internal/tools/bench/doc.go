// Package bench implements "cartwheel bench", which measures what a choice of N, R and W costs on a
// running cluster. It applies the same load once for each configuration (one combination of N, R
// and W), and records throughput, latency, errors, CPU time, stale reads, and availability during
// faults. The results of one configuration are a [result.Cell], because the JSON calls them
// `cells`.
//
// Start reading at [Run.Do]. The subpackages do the individual steps:
//
//   - workload generates the operations, keys and values.
//   - load sends the operations and records their latencies.
//   - staleness measures stale reads, and pbs predicts them.
//   - availability probes the cluster during a fault.
//   - result defines the results and their JSON format.
//   - report presents the results as text, HTML and PNG.
//
// # Phases of a run
//
// A run reads the status of the cluster, creates a bucket for each N, and preloads the keys. It
// then measures the configurations of the [Matrix] one after the other. Each configuration has a
// warm-up, the measured load, and optionally a measurement of stale reads. Requests carry only the
// quorum parameters that the configuration names. The writes of that load do not read first. A shorter
// load below /v1 comes before it, and measures the writes without a context, which do. Config.Writes
// can select one of these loads, which then has the full length.
//
// A run with the workload [CompareDataTypes] has one configuration and several loads instead. Each
// load has its own bucket and its own cell. So has each step of a run with [MatrixConsistency].
//
// Config.Count repeats all configurations in rounds (rounds.go), whose results merge.go combines.
//
// With faults, the measured time is divided into equal parts, and every second part has a fault.
// One fault takes the middle third, and two faults take the second and the fourth fifth. The first
// fault waits until the operations that were due before it have finished.
//
// # Guarantees
//
// Everything that the result states about the cluster was read from its nodes during this run. CPU
// time covers the measured part of the load, and is 0 if it could not be read. Faults are undone
// before [Run.Do] returns, even after an error or a cancellation.
//
// Configurations are not independent. They share nodes, disks and a bucket, so compactions caused
// by one configuration may run during the next. Objects do not grow, because the buckets keep only
// one value for each key (allow_mult=false), or because each write replaces the siblings (/v1).
//
// # Limits and concurrency
//
// A run has at most [MaxConfigurations] configurations. The caller is responsible for dropping
// [Run.Buckets]. A Run can be used only once, and any goroutine may call Progress at any time.
//
//	run, err := bench.New(bench.Config{Targets: urls, Workload: "mixed:0.8", R: []string{"1", "2"}})
//	if err != nil {
//		return err
//	}
//	results, err := run.Do(ctx)
package bench
