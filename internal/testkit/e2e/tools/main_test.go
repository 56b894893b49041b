// Package tools tests the built-in tools for testing a cluster: "cartwheel bench", "cartwheel chaos" and "cartwheel check".
// It also plants bugs in the binary to show that the checker finds them.
package tools

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

var lab *e2e.Lab

func TestMain(m *testing.M) { e2e.Main(m, &lab) }
