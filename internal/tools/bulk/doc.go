// Package bulk moves whole buckets between files and a cluster: it stands behind "cartwheel load" and "cartwheel
// export".
//
// # Model
//
// A [Loader] stores records, many in one request or each for itself; an [Exporter] writes all objects of a bucket as
// records that a Loader reads. What a record is, and what a file looks like, is the matter of package records.
//
// An [Importer] stands behind "cartwheel import". It fetches the list of a bucket from [Riak] into a file, and then
// compares and copies key by key. It holds some 16 MiB of keys, and one object of each side for each worker.
//
// # Promises
//
// Every record is stored or counted as failed, with its place in the file and the reason. A write that fails for a
// passing reason is repeated under its request id, which stores it once. A value with the context of an export replaces
// what was exported, and nothing newer. An export that ends early says after which key.
//
// Not promised: a snapshot. Each object is read at its own moment.
//
// # Bounds
//
// Both hold a few megabytes, however large the bucket is. When nothing at all can be stored for the time of
// [Loader].RetryFor, the load gives up.
//
// # Concurrency
//
// Progress may be called at any time, from any goroutine; everything else belongs to the goroutine that calls Run.
package bulk
