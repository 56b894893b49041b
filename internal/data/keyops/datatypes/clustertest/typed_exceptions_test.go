package clustertest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/staged"
)

// Each of these tests stages an exception from docs/develop/data-types.md or
// docs/develop/data-types.md#limits, and then follows that page's advice.

func TestSecondCopyOfARemoveNeedsAContext(t *testing.T) {
	longtest.Heavy(t)
	for hasContext, want := range map[bool]string{false: `[]`, true: `["tea"]`} {
		staged.Run(t, fmt.Sprint("context=", hasContext), func(_ *testing.T, c *staged.Cluster) {
			staged.NewCall("POST", staged.SetKey+"?w=all", `{"add":"tea"}`).WantSuccess(c.Other)
			remove := `{"remove":"tea"}`
			if hasContext {
				remove = staged.RemoveTea(c.Other, "").Body
			}

			c.CutApart(c.Nodes[:1], c.Nodes[1:])
			sentAt := time.Now()
			c.Owners[0].Want(204, "POST", staged.SetKey+staged.Alone, remove, staged.TimedAttempt(sentAt, 1)...)
			time.Sleep(time.Second)

			staged.NewCall("POST", staged.SetKey+"?pw=2", `{"add":"tea"}`).WantSuccess(c.Other)
			c.Other.Want(204, "POST", staged.SetKey, remove, staged.TimedAttempt(sentAt, 2)...)
			c.WantAfterRepair(staged.SetKey, want)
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
		staged.Run(t, bucketType, func(_ *testing.T, c *staged.Cluster) {
			path := "/types/" + bucketType + "/buckets/b/datatypes/k"
			remove := staged.NewCall("DELETE", staged.ObjectPath(path), "")
			staged.NewCall("POST", path+"?w=all", test.first).WantSuccess(c.Owners[0])
			c.AwaitMetadata(c.Nodes)

			c.CutApart(c.Nodes[:1], c.Nodes[1:])
			staged.NewCall("POST", path+staged.Alone, test.concurrent).WantSuccess(c.Owners[0])
			remove.WantSuccess(c.Other)
			c.WantAfterRepair(path, test.kept)

			wantWarning(remove, c.Owners[2], "", "X-Cartwheel-Context", staged.ContextOf(c.Owners[2], path+"?pr=all"))
			c.WantAfterRepair(path, "")
		})
	}
}
