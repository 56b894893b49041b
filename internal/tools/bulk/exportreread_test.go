package bulk

import (
	"errors"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

func TestExportReportsAContentEncodingThatIsNotUTF8(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		c := connectTo(startOtherCluster(env))
		bucket := client.Bucket{Name: "b"}
		_, err := c.Put(t.Context(), bucket.Key("k"), client.Value{Body: []byte("v"), ContentEncoding: "caf\xe9"}, client.PutOptions{})
		nodetest.Must(t, err)

		text, err := exportThrough(c, bucket, client.Quorum{})
		if !errors.Is(err, ErrExportHasGaps) || !strings.Contains(text, "the header Content-Encoding is not valid UTF-8") {
			t.Errorf("the export has the error %v, and the lines\n%s", err, text)
		}
	})
}
