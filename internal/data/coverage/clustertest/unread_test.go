package clustertest

import (
	"net/http"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// With one replica per zone, a zone's fallback node can acknowledge a write alone.
func TestScansFailOnlyForZonesInTheirScope(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		_, east, west := startPerZone(env, 2, 1, 1)
		owner, fallback := west[0], west[1]
		if fallback.Owns("k") {
			owner, fallback = fallback, owner
		}
		fallback.Stop()

		for _, test := range []struct {
			via   *nodetest.Node
			path  string
			fails bool
		}{
			{owner, keysPath, true},
			{east[0], keysPath, false},
			{east[0], keysPath + "&scope=cluster", true},
			{east[0], "/backup?partition=0", true},
		} {
			if !test.fails {
				test.via.Want(http.StatusOK, "GET", test.path, "")
				continue
			}
			nodetest.WantContains(t, test.via.Want(http.StatusServiceUnavailable, "GET", test.path, ""), "enough for a write quorum")
		}
	})
}
