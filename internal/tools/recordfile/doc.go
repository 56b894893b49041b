// Package recordfile reads objects from files as people have them, and writes them so that they can be
// read again. It knows nothing of a cluster.
//
// # Forms
//
// A file is JSON lines, one JSON array of objects, JSON objects that span lines, or a table with a
// header: separated by commas, semicolons or tabs. It may be compressed (gzip, zstd), and be
// UTF-8 or UTF-16; any other encoding has to be named. [NewReader] finds out which it is from how the file begins,
// [Reader.Form] says it. The same data give the same [Record] in every form: a cell of a
// table is what a JSON string is.
//
// # Errors
//
// What is wrong with one record is an [*Error] that says where, what and what to do; the reader goes on after it.
// Any other error ends the reading. Nothing is altered on the way: text that could only be taken
// with other characters than it has is refused. A last record that was cut off is never returned as a whole one,
// if the form shows it: an array, a quoted text and compressed data have an end, a line has none.
//
// # Memory
//
// A reader holds one record of up to 24 MiB ([MaxRecordBytes]); longer ones are skipped without being kept. The other
// limits are in limits.go. Below them, time and memory are linear in the size of a record.
//
// # Writing
//
// [Writer] writes JSON lines, one for each key with all its siblings and the context that covers
// them. Read again they are equal byte for byte.
package recordfile
