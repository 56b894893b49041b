// Package sizebench measures how costs grow with the amount of data and with the number of nodes. Its benchmarks start
// real processes on Linux, ignore b.N, and print each result as soon as it is known. Their default sizes only show that
// they work. docs/measure/growth.md describes the method and the settings. The comparison with etcd uses the exported functions.
package sizebench
