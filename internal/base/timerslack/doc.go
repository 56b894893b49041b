// Package timerslack lets the kernel wake the threads of a server less often (docs/decisions/0016).
//
// Relax may execute the program anew, so main calls it first. It changes speed only, and does nothing where it is not allowed.
package timerslack
