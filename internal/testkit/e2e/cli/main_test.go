// Package cli tests the command line: settings, startup errors, "cartwheel dev", the client commands, export and load, and
// the examples.
package cli

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

var lab *e2e.Lab

func TestMain(m *testing.M) { e2e.Main(m, &lab) }
