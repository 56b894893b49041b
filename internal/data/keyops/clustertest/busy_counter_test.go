package clustertest

import (
	"fmt"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// The owners and the fallback nodes each apply one attempt of an increment. Both sides then apply
// more increments than a key remembers, and the increment must still count once.
func TestBusyCounterCountsARetryOnce(t *testing.T) {
	longtest.Heavy(t)
	const laterIncrements = 300
	const mapKey = "/types/maps/buckets/b/datatypes/k"

	for name, test := range map[string]struct {
		path, increment, value string
		first, second          int // the nodes that get the two attempts
	}{
		"first at an owner":        {counterKey, "1", "%d", 0, 3},
		"first at a fallback node": {counterKey, "1", "%d", 3, 0},
		"in a map":                 {mapKey, `{"update":{"n_counter":1}}`, `{"n_counter":%d}`, 4, 1},
	} {
		runOnFiveNodes(t, name, func(_ *testing.T, c *stagedCluster) {
			call{"POST", test.path + "-first", test.increment}.wantSuccess(c.owners[0])
			c.AwaitMetadata(c.nodes)
			c.CutApart(c.nodes[:3], c.nodes[3:])

			increment := func(m *nodetest.Node, id, attempt int) {
				m.Want(204, "POST", test.path, test.increment, numberedAttempt(id, attempt)...)
			}
			first, second := c.nodes[test.first], c.nodes[test.second]
			increment(first, 1, 1)
			increment(second, 1, 2)

			for i := range laterIncrements {
				increment(first, 2+i, 1)
				increment(second, 2+laterIncrements+i, 1)
			}

			c.wantAfterRepair(test.path, fmt.Sprintf(test.value, 1+2*laterIncrements))
		})
	}
}
