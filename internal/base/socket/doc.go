// Package socket reads and writes TCP connections with raw system calls, which bypass the
// bookkeeping of Go's scheduler and save CPU time (docs/decisions/0034).
//
// Only the performance differs: results, errors and deadlines are the same as in package net.
package socket
