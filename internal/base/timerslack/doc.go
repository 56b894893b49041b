// Package timerslack raises the Linux timer slack of a node's process, so that the kernel wakes its
// threads less often (docs/design/http.md#timer-slack).
//
// Relax may re-execute the binary, so main must call it first. It affects only performance, and
// does nothing where it is not permitted.
package timerslack
