// Package workload generates the operations of a benchmark: their kinds, their keys and their
// values. It does no I/O, and package load sends the operations. Start reading at [Stream].
//
// # Model
//
// A [Workload] is a mix of kinds of operation. It is one of the YCSB core workloads (Cooper et al.,
// SoCC 2010), a custom ratio of reads and writes, or one operation on counters or sets. [Keys] is a
// number of keys with a distribution: uniform, zipfian (exponent 0.99), or latest, which favours
// the most recently inserted keys. [Sizes] is the range of value sizes.
//
// A [Stream] is the sequence of operations of one client. All clients of a run share one key
// [Space], which grows with inserts.
//
// # Guarantees
//
//   - The same seed and client number give the same stream. Only the keys of workloads with inserts
//     depend on other clients: new keys are numbered in the order of the requests, and latest
//     chooses among the keys whose insert has finished.
//   - The zipfian distribution is exact for every rank and needs no sum over all keys, so ten
//     million keys cost no more than ten. A permutation spreads the popular keys over the key space,
//     so two ranks never share a key, as they can when ranks are hashed.
//   - Generating an operation allocates nothing and takes well under a microsecond.
//   - A single value is incompressible, because it is a slice of a block of random bytes. Two values
//     may overlap in that block, so a compressor with a window of a megabyte finds repetitions.
//
// # Concurrency
//
// Workload, Keys and Sizes are plain values. A Space and [Values] are safe for concurrent use, and
// a Stream is not.
package workload
