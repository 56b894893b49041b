// Package install tests the ways to install Cartwheel: make install, the systemd service, the packages, and the container
// manifests. "make test-install" also runs the tests that build the packages.
package install

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

var lab *e2e.Lab

func TestMain(m *testing.M) { e2e.Main(m, &lab) }
