// Package crdt implements convergent data types.
package crdt
