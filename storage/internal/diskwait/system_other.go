//go:build !linux

package diskwait

import (
	"errors"
	"math"
	"os"
)

// Other systems leave all waiting to page faults and ordinary reads.

func residentPages([]byte) uint32 { return math.MaxUint32 }

func disableReadAhead(*os.File) {}

// LoadFile does nothing.
func (*Disk) LoadFile(string, int) {}

func readBlocking(uintptr, []byte, int64) (int, error) { return 0, errors.ErrUnsupported }
