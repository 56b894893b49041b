// Package socket reads and writes TCP connections without telling Go's scheduler (docs/decisions/0034).
//
// It changes speed only: results, errors and deadlines are those of package net.
package socket
