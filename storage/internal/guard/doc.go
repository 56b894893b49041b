// Package guard keeps an unpatched Badger from losing or resurrecting data silently. It uses only Badger's public API.
// docs/internals/badger-patches.md explains the guards and their limits.
//
//	anchor.go     a key that makes all tables of level 0 overlap; every build needs it
//	audit.go      the check of each compaction before its input is deleted
//	blocks.go     the check of the table blocks on which a lookup depends
//	iterator.go   the check of the table blocks that a range read passes
package guard
