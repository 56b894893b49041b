// Package operations tests the procedures of the operator's manual: bootstrapping a cluster,
// backups, TLS and tokens, proxies, monitoring, and importing from Riak.
package operations

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

var lab *e2e.Lab

func TestMain(m *testing.M) { e2e.Main(m, &lab) }
