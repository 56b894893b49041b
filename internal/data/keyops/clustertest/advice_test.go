package clustertest

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
)

func TestAdviceForARemovalDuringAnOutageWorks(t *testing.T) {
	advice := regexp.MustCompile(`With (\w+=1(?: and \w+=1)*) the request can succeed`)
	for _, outage := range []time.Duration{0, time.Minute} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			const set = "/v1/types/sets/buckets/b/datatypes/k"
			nodes := env.StartCluster(3, nodetest.TwoPartitions)
			m := nodes[0]
			m.Want(204, "POST", set+"?w=all", `{"add":"a"}`)
			m.Want(204, "PUT", "/v1/buckets/b/keys/k?w=all", "v")
			env.CutApart(nodes[:1], nodes[1:])
			time.Sleep(outage)

			for _, r := range []struct{ method, path, body string }{{"POST", set, `{"remove":"a"}`}, {"DELETE", "/v1/buckets/b/keys/k", ""}} {
				refusal := m.Want(503, r.method, r.path, r.body).Body
				found := advice.FindStringSubmatch(string(refusal))
				if found == nil {
					t.Fatalf("%s has no advice: %s", r.method, refusal)
				}
				m.Want(204, r.method, r.path+"?"+strings.ReplaceAll(found[1], " and ", "&"), r.body)
			}
		})
	}
}
