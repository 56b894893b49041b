// Package bulkjobs interrupts loads, restores, exports and drops at random points. It continues each
// job as the command's output or the manual says, and expects the data of an uninterrupted run.
//
// A job talks to one node through a relay, which stops after a random number of bytes. The job
// therefore cannot finish before its fault happens, however fast or busy the machine is. A drop runs
// on the node without further requests, so its test pauses the other nodes instead. A ring-aware
// load would bypass the relay, so its test withholds the end of the input.
package bulkjobs

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

var lab *e2e.Lab

func TestMain(m *testing.M) { e2e.Main(m, &lab) }
