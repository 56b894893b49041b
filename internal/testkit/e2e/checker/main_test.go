// Package checker tests "cartwheel check", and plants bugs in the binary to show that it finds them.
package checker

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

var lab *e2e.Lab

func TestMain(m *testing.M) { e2e.Main(m, &lab) }
