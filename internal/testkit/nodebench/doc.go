// Package nodebench contains the benchmarks of complete nodes, which run in one process with real
// sockets and disks. Start reading at cluster_test.go.
package nodebench
