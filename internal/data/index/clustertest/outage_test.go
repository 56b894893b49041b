package clustertest

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"cartwheel/internal/data/index"
	"cartwheel/internal/data/index/terms"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

const taggedPath = "/buckets/b/index/f_bin/t"

// putTagged writes keys with the term "t".
func putTagged(m *nodetest.Node, keys ...string) {
	for _, key := range keys {
		m.Want(http.StatusNoContent, "PUT", "/buckets/b/keys/"+key, "v", "Content-Type", "text/plain", "X-Riak-Index-f_bin", "t")
	}
}

// startThreeZones starts six nodes. isolate cuts off the last two, which form a zone, and waits until gossip has noticed.
func startThreeZones(env *nodetest.Env) (nodes []*nodetest.Node, isolate func()) {
	zones := map[string]string{"n1": "a", "n2": "a", "n3": "b", "n4": "b", "n5": "c", "n6": "c"}
	nodes = env.StartCluster(6, func(c *node.Config) { c.Zone = zones[c.Name] })
	env.AwaitInSync(nodes)
	return nodes, func() { env.CutApart(nodes[:4], nodes[4:]) }
}

func TestQueryDuringZoneOutage(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, isolate := startThreeZones(env)
		want := func(keys, end string) {
			t.Helper()
			for _, m := range nodes[:4] {
				resp := m.Want(http.StatusOK, "GET", taggedPath+"?partial=true", "")
				if !strings.HasPrefix(resp.Body, `{"keys":[`+keys+"]"+end) {
					t.Errorf("%s: got %v, want the keys %s and then %q", m.Config.Name, resp, keys, end)
				}
			}
		}
		putTagged(nodes[4], "a", "b", "c")
		isolate()
		putTagged(nodes[0], "d", "e")
		nodes[0].Delete("b")
		// The isolated zone acknowledges this write with an owner and a fallback node, which is the reason for the gaps.
		putTagged(nodes[4], "hidden")
		want(`"a","c","d","e"`, `,"gaps":[`)
		nodetest.WantContains(t, nodes[0].Want(http.StatusServiceUnavailable, "GET", taggedPath, ""), "ask for partial results")

		env.Net.HealAll()
		env.AwaitInSync(nodes)
		want(`"a","c","d","e","hidden"`, "}")
	})
}

// The query has compared all replicas before the outage, so any of them can take over.
func TestQueryStaysCompleteIfAZoneFailsMeanwhile(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, isolate := startThreeZones(env)
		// The long keys fill several small pages on each member.
		putTagged(nodes[0], nodetest.NumberedKeys(strings.Repeat("k", 4000), 100)...)
		term, _ := terms.Parse(terms.Binary, "t")
		q := index.Query{Type: ring.DefaultType, Bucket: "b", Field: "f_bin", Low: term, High: term,
			Reserve: func(int) bool { return false }}

		for _, m := range nodes[:2] { // Successive queries prefer different members.
			isolateOnce, hits := sync.OnceFunc(isolate), 0
			err := m.Indexes().Query(t.Context(), q, func(batch []index.Hit) error {
				isolateOnce()
				hits += len(batch)
				return nil
			})
			if err != nil || hits != 100 {
				t.Errorf("%s: %d hits, %v", m.Config.Name, hits, err)
			}

			env.Net.HealAll()
			env.AwaitInSync(nodes)
		}
	})
}

func TestQueryOfLinearizableKeysIsCompleteDuringZoneOutage(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, isolate := startThreeZones(env)
		put := func(m *nodetest.Node, key string, status int) {
			m.Want(status, "PUT", "/types/consistent/buckets/b/keys/"+key, "v",
				"Content-Type", "text/plain", "If-None-Match", "*", "X-Riak-Index-f_bin", "t")
		}
		put(nodes[4], "a", http.StatusNoContent)
		isolate()
		put(nodes[0], "b", http.StatusNoContent)
		put(nodes[4], "refused", http.StatusServiceUnavailable)
		putTagged(nodes[0], "hinted")
		resp := nodes[1].Want(http.StatusOK, "GET", "/types/consistent"+taggedPath, "")
		if resp.Body != `{"keys":["a","b"]}`+"\n" || resp.Header.Get("X-Cartwheel-Warning") != "" {
			t.Errorf("got %v", resp)
		}
	})
}

func TestPartialQueryNamesItsGaps(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		m := nodes[0]
		putTagged(m, "a", "b")
		env.AwaitInSync(nodes)
		nodetest.WantContains(t, m.Want(http.StatusOK, "GET", taggedPath+"?partial=true", ""), `{"keys":["a","b"]}`)
		m.Want(http.StatusBadRequest, "GET", taggedPath+"?partial=perhaps", "")
		nodes[1].Stop()
		nodes[2].Stop()
		env.AwaitDown(nodes[:1], nodes[1:]...)

		gaps := fmt.Sprintf(`"gaps":[{"partition":0,"reason":%q},{"partition":1,"reason":%[1]q}]`, "member n2 is down; member n3 is down")
		get := func(path, text string) string {
			t.Helper()
			m.Want(http.StatusServiceUnavailable, "GET", path, "")
			resp := m.Want(http.StatusOK, "GET", path+"&partial=true", "")
			nodetest.WantContains(t, resp, text)
			return resp.Body
		}
		get(taggedPath+"/u?return_terms=true", `{"results":[{"t":"a"},{"t":"b"}],`+gaps+"}")
		get(taggedPath+"?values=true", `}],`+gaps+"}")
		get("/buckets/b/index/other_bin/t?max_results=1", `{"keys":[],`+gaps+"}")
		for _, path := range []string{taggedPath, "/buckets/b/index/$key/a/z", "/buckets/b/index/$bucket/b"} {
			get(path+"?stream=true", "\r\n\r\n{"+gaps+"}\r\n--")
			start := `{"keys":["a"],` + gaps + `,"continuation":"`
			continuation, _, _ := strings.Cut(strings.TrimPrefix(get(path+"?max_results=1", start), start), `"`)
			get(path+"?continuation="+continuation, `{"keys":["b"],`+gaps+"}")
		}
	})
}
