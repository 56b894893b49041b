// Package bulk copies whole buckets into and out of a cluster, through the ordinary client API. It
// implements three commands:
//
//   - A [Loader] (load.go) implements "cartwheel load". It stores records from a file, in batches or
//     one by one.
//   - An [Exporter] (export.go) implements "cartwheel export". It writes a list with values as
//     records that a Loader can read.
//   - An [Importer] (import.go) implements "cartwheel import". It saves the key lists of a [Riak]
//     bucket in a temporary file, and then compares and copies each key.
//
// Package recordfile defines the records and the file formats.
//
// # Guarantees
//
// Every record is either done, or counted as failed with its position in the file and the reason.
// A load compares each record with its key, unless the bucket was empty. It overwrites a different value
// only if it is told to replace values, or if that value is still the exported version (compare.go).
// A write that fails with a transient error is retried with the same request id, so it is stored
// only once. An export that stops early reports the last key that it wrote. A resumed load verifies
// every record, and brings back no deleted key (resume.go).
//
// A value of a data type is compared with the key's current value, and only the difference is written
// (typedplan.go). A load or import that is repeated therefore counts nothing twice.
//
// An import stores no value from a response whose framing may be wrong (riakexact.go). The rules by which it verifies a
// bucket and deletes surplus keys are in importrules.go.
//
// An export is not a snapshot, because each object is read at a different time. The output of an incomplete export has a
// line that a Loader rejects (exportend.go).
//
// # Limits
//
// A Loader and an Exporter hold a few megabytes, or a few large objects, however large the bucket is. An Importer holds
// about 16 MiB of keys, and each of its workers holds one object from each cluster. Only two of Riak's objects
// at a time may exceed 1 MiB. A load stops if
// it cannot store any record for the duration of [Loader.RetryFor].
//
// # Concurrency
//
// The Progress methods are safe for concurrent use at any time. All other methods belong to the
// goroutine that calls Run.
package bulk
