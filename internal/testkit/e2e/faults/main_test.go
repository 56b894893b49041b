// Package faults tests clusters under load while nodes are killed, paused, wiped, partitioned, added or removed, and under
// memory limits.
package faults

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

var lab *e2e.Lab

func TestMain(m *testing.M) { e2e.Main(m, &lab) }
