// Package upgrades tests clusters whose nodes run this release and earlier ones, which it builds from the git history.
package upgrades

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

var lab *e2e.Lab

func TestMain(m *testing.M) { e2e.Main(m, &lab) }
