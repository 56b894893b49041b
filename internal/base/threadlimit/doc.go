// Package threadlimit fits a node's disk accesses into the limits on its threads.
//
// Each goroutine that waits in a system call occupies a thread, and the Go runtime crashes if the
// kernel refuses it another thread. Code that can wait for the disk once per request must therefore
// use a part of the [Budget].
//
//	limit.go   the limits of the cgroups and of the user
//	budget.go  the rules that divide a limit
//	gate.go    the wait for a thread
package threadlimit
