package node

import (
	"net/http"
	"strings"
	"testing"
)

// Nodes exchange all n_vals in use before an anti-entropy session. An n_val that does not fit into
// that message would stop anti-entropy in the whole cluster.
func TestLargeNValDoesNotStopRepair(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		for _, n := range []string{"100000", "2147483647", "65"} {
			if resp := nodes[0].setProps(http.StatusBadRequest, "wide", `{"n_val":`+n+`}`); !strings.Contains(resp.body, `"n_val":"more_than_64"`) {
				t.Errorf("n_val %s: %v", n, resp)
			}
		}
		nodes[0].setProps(http.StatusNoContent, "wide", `{"n_val":64}`)
		env.await("every node to have compared its copies with the others'", func() bool {
			for _, m := range nodes {
				verified := m.Repair().Verified
				for _, v := range verified {
					if v.Never > 0 {
						return false
					}
				}
				if len(verified) != 2 {
					return false
				}
			}
			return true
		})
	})
}
