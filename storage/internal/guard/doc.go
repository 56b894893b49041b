// Package guard keeps an unpatched Badger from losing or resurrecting data silently. It uses only Badger's public API.
// docs/design/badger-patches.md explains the guards and their limits.
//
//	anchor.go     a key that makes all tables of level 0 overlap; every build needs it
//	audit.go      the check of each compaction before its input is deleted
//	tables.go     the second mapping of the tables that a read has used
//	index.go      checksums for the parts of a table's index and bloom filter
//	cursor.go     reads of a table that verify its blocks and its index
//	blocks.go     the check of a lookup
//	iterator.go   the check of a range read
package guard
