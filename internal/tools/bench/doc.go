// Package bench measures what a choice of N, R and W costs on a running cluster. It applies the same load once for each
// configuration, and records throughput, latency, errors, CPU time, stale reads, and availability during faults. The
// code and the JSON call a configuration a cell.
//
// # Model
//
// A run ([New], [Run.Do]) asks the nodes about their cluster, creates a bucket for each N, and writes its keys. It then
// measures one configuration after the other: warm-up, load, and optionally stale reads (package staleness). The result
// is a [result.Run], which package report presents.
//
// With faults, the time of the load is divided into equal parts, and every second part has a fault. One fault takes the
// middle third, and two take the second and the fourth fifth. Package availability probes the cluster during each fault.
//
// A [Matrix] lists the configurations. Requests have only the parameters that a configuration names.
//
// # Guarantees
//
// All facts about the cluster were read from its nodes in this run. CPU time covers the measured part of the load, and is
// 0 if it could not be read. Faults are undone before [Run.Do] returns, also after an error or when its context has ended.
//
// Configurations are not independent: they share nodes, disks and a bucket, so compactions that one leaves behind run
// during the next. Objects keep their size, because the buckets keep one value for each key (allow_mult=false).
//
// # Limits and concurrency
//
// A run has at most [MaxCells] configurations. The caller drops the [Run.Buckets]. A Run is used once, and any goroutine
// may call Progress at any time.
//
//	run, err := bench.New(bench.Config{Targets: urls, Workload: "mixed:0.8", R: []string{"1", "2"}, W: []string{"1", "2"}})
//	if err != nil {
//		return err
//	}
//	found, err := run.Do(ctx)
package bench
