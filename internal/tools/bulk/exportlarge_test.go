package bulk

import (
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// JSON needs six bytes for a zero, so the text of these siblings would exceed the client's limit for one object.
func TestExportReadsManySiblingsOfZeros(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const siblings = 11
		c := connectTo(startOtherCluster(env))
		bucket := client.Bucket{Name: "b"}
		for range siblings {
			zeros := client.Value{Body: make([]byte, valuesize.DefaultLimit)}
			_, err := c.Put(t.Context(), bucket.Key("k"), zeros, client.PutOptions{AddSibling: true})
			nodetest.Must(t, err)
		}

		text, err := exportThrough(c, bucket, client.Quorum{})
		nodetest.Must(t, err)
		if got := strings.Count(text, `"value_base64"`); got != siblings {
			t.Errorf("the export has %d of %d siblings", got, siblings)
		}
	})
}
