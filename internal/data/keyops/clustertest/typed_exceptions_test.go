package clustertest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// Each of these tests stages an exception from docs/develop/data-types.md or
// docs/develop/data-types.md#limits, and then follows that page's advice.

// alone holds the quorums with which an isolated owner accepts a write.
const alone = "?r=1&w=1&dw=1"

// removeTea reads the set, and returns the remove with the context of that read.
func removeTea(m *nodetest.Node, query string) call {
	return call{"POST", setKey, fmt.Sprintf(`{"remove":"tea","context":%q}`, contextOf(m, setKey+query))}
}

func TestSecondCopyOfARemoveNeedsAContext(t *testing.T) {
	longtest.Heavy(t)
	for hasContext, want := range map[bool]string{false: `[]`, true: `["tea"]`} {
		runOnFiveNodes(t, fmt.Sprint("context=", hasContext), func(_ *testing.T, c *stagedCluster) {
			call{"POST", setKey + "?w=all", `{"add":"tea"}`}.wantSuccess(c.other)
			remove := `{"remove":"tea"}`
			if hasContext {
				remove = removeTea(c.other, "").body
			}

			c.CutApart(c.nodes[:1], c.nodes[1:])
			sentAt := time.Now()
			c.owners[0].Want(204, "POST", setKey+alone, remove, timedAttempt(sentAt, 1)...)
			time.Sleep(time.Second)

			call{"POST", setKey + "?pw=2", `{"add":"tea"}`}.wantSuccess(c.other)
			c.other.Want(204, "POST", setKey, remove, timedAttempt(sentAt, 2)...)
			c.wantAfterRepair(setKey, want)
		})
	}
}

func TestDeleteBesideAConcurrentUpdateKeepsOnlyASketch(t *testing.T) {
	longtest.Heavy(t)

	var fields []string
	for i := range 1025 {
		fields = append(fields, fmt.Sprintf(`"%04d_counter":1000`, i))
	}

	cases := map[string]struct{ first, concurrent, kept string }{
		"hlls": {`{"add_all":["a","b"]}`, `{"add":"c"}`, "3"},
		"maps": {`{"update":{` + strings.Join(fields, ",") + `}}`, `{"update":{"0000_counter":1}}`, `{"0000_counter":1}`},
	}
	for bucketType, test := range longtest.SampleByName(t, cases, "hlls") {
		runOnFiveNodes(t, bucketType, func(_ *testing.T, c *stagedCluster) {
			path := "/types/" + bucketType + "/buckets/b/datatypes/k"
			remove := call{"DELETE", objectPath(path), ""}
			call{"POST", path + "?w=all", test.first}.wantSuccess(c.owners[0])
			c.AwaitMetadata(c.nodes)

			c.CutApart(c.nodes[:1], c.nodes[1:])
			call{"POST", path + alone, test.concurrent}.wantSuccess(c.owners[0])
			remove.wantSuccess(c.other)
			c.wantAfterRepair(path, test.kept)

			remove.wantWarning(c.owners[2], "", "X-Cartwheel-Context", contextOf(c.owners[2], path+"?pr=all"))
			c.wantAfterRepair(path, "")
		})
	}
}
