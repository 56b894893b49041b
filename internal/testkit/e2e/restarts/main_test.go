// Package restarts tests clusters under load while nodes are killed or stopped, and start again.
package restarts

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

var lab *e2e.Lab

func TestMain(m *testing.M) { e2e.Main(m, &lab) }
