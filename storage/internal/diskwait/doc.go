// Package diskwait waits for the disk without holding one of Go's processors.
//
// The runtime does not know that a goroutine waits in a page fault, so two faults stop a process
// with two cores. It notices a blocked system call, but only after some milliseconds. A reader of a
// mapped file therefore calls [Mapping.Load] before it touches a range:
//
//  1. If the pages were in memory during the last second, Load returns without a system call.
//     Load skips this step while the disk is slow.
//  2. If the kernel says that the pages are in memory, Load remembers that, and returns.
//  3. Otherwise, Load waits for one of the [Disk]'s slots, gives up its processor, and reads the
//     range into the page cache in one operation.
//
// The garbage collector also waits for a thread in a page fault, and stops all goroutines meanwhile.
// A reader must therefore not touch a page whose load has failed, and asks package sector instead.
// Only a page that is evicted just after its check still causes a page fault. On systems other than
// Linux, all pages count as being in memory. docs/design/storage.md#why-not compares the alternatives.
//
//	disk.go          the limit on the reads in flight
//	mapping.go       the pages that are in memory
//	file_linux.go    the same service for blob files, which are not mapped
//	system_linux.go  the system calls
package diskwait
