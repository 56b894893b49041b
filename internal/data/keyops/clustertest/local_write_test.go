package clustertest

import (
	"strings"
	"testing"

	"cartwheel/internal/testkit/nodetest"
)

func TestLocalWriteWarnsUnlessTheBucketExpectsIt(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartDataCentres([]string{"east", "west"})[0]
		for target, warns := range map[string]bool{"b/keys/k?w=local_quorum": false, "c/keys/k?w=local_quorum": true, "c/keys/k?w=each_quorum": false} {
			for _, request := range [][2]string{{"PUT", "v"}, {"DELETE", ""}} {
				method, body := request[0], request[1]
				resp := m.Want(204, method, "/v1/buckets/"+target+"&r=all", body)
				if strings.Contains(resp.Header.Get("X-Cartwheel-Warning"), "can miss this write") != warns {
					t.Errorf("%s %s returns %v", method, target, resp)
				}
			}
		}
	})
}
