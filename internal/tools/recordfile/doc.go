// Package recordfile reads and writes the files of "cartwheel load" and "cartwheel export". It
// converts between file formats and [Record] values, and never contacts a cluster. Package bulk
// moves the records to and from a cluster.
//
// Start reading at [NewReader] in reader.go. input.go decompresses and decodes the input, json.go
// and jsonrecord.go parse JSON, and header.go and table.go parse CSV and TSV.
//
// # Formats
//
// A file contains JSON lines, one JSON array of objects, JSON objects that span several lines, or a
// table with a header row. The columns of a table are separated by commas, semicolons, tabs or
// vertical bars. The file may be compressed with gzip or zstd. [NewReader] detects the format and
// the compression from the start of the file, and [Reader.Format] describes the result. The text is
// UTF-8, unless its byte-order mark says UTF-16 or [Options] names another encoding.
//
// The same data produces the same [Record] in every format, because a table cell is treated like a
// JSON string, unless [Options.Numbers] names its column (number.go). JSON objects without a
// field for a value are stored as documents if [Options.Key] names their key (document.go).
//
// With [Options.From], the reader converts the export of another database to plain JSON documents
// (database.go). Numbers are converted as text, and never pass through floating point. recognize.go
// guesses the database only to give advice. The entries of Consul and etcd are not documents, and keep
// their keys and bytes (entry.go).
//
// # Errors
//
// A problem with a single record is an [*Error], which gives the position, the cause and the
// remedy. Reading can continue after such an error. Any other error is fatal. An input that shows
// that it lacks data ends with [ErrIncomplete] instead of io.EOF (gaps.go).
//
// The reader never loses data. It rejects text that it could only decode by replacing characters.
// It also rejects a truncated last record if the format reveals the truncation. Arrays, quoted
// fields and compressed data have explicit terminators, but the last line of a file need not have
// one.
//
// # Memory
//
// A reader holds one record of up to 32 MiB ([MaxRecordBytes]), and skips longer records without
// buffering them. The other limits are in limits.go. Within the limits, time and memory are linear
// in the size of a record. At the start of an etcd export, the reader also holds a bounded number
// of entries without values.
//
// # Writing
//
// A [Writer] writes one JSON line per key, with all of the key's siblings and the context that
// covers them. Reading the line back gives the same bytes for each value. The line of a key with a
// data type has the name of the type and the value as JSON instead (typed.go).
package recordfile
