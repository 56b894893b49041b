// Package backupjob is the work of "cartwheel backup" and "cartwheel restore". It moves pages between a node's HTTP interface and
// files. It never unpacks one, so it needs memory for a few blocks only.
//
// A [Job] makes one backup or one restore. [Job.Progress] may be called meanwhile.
package backupjob
