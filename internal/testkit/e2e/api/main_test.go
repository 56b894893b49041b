// Package api tests a running cluster as its clients see it: the HTTP API, the documents that describe it, the web console,
// and malformed input on the HTTP and peer ports.
package api

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

var lab *e2e.Lab

func TestMain(m *testing.M) { e2e.Main(m, &lab) }
