// Package compat tests compatibility with earlier releases of Cartwheel and with Riak's clients.
// The files of each release are in internal/testkit/e2e/testdata/released.
package compat

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

var lab *e2e.Lab

func TestMain(m *testing.M) { e2e.Main(m, &lab) }
