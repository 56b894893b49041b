// Package tools tests "cartwheel bench" and "cartwheel chaos".
package tools

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

var lab *e2e.Lab

func TestMain(m *testing.M) { e2e.Main(m, &lab) }
