package clustertest

import (
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/tools/bulk"
	"cartwheel/internal/tools/recordfile"
)

func TestBatchedReplaceLeavesOnlyTheLastRecordOfEachKey(t *testing.T) {
	input := strings.Join([]string{
		`{"key":"siblings","value":"last"}`,
		`{"key":"deleted","value":"last"}`,
		`{"key":"repeated","value":"first"}`,
		`{"key":"new","value":"last"}`,
		`{"key":"repeated","value":"last"}`,
	}, "\n")
	const earlier = `{"key":"siblings","value":"a"}` + "\n" + `{"key":"deleted","value":"a"}`

	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(3, nodetest.TwoPartitions)[0]
		c := newClient(m, nil)

		for _, typ := range []string{"", "consistent"} {
			if failures := loadText(t, c, typ, earlier, false); failures != "" {
				t.Fatal(failures)
			}
			m.Put("siblings", "b")
			_, err := c.Delete(t.Context(), bucketB(typ).Key("deleted"), client.DeleteOptions{})
			nodetest.Must(t, err)

			l := bulk.Loader{Client: c, Bucket: bucketB(typ), Explain: error.Error, Replace: true, FromFile: true, Clients: 4, Batch: 100}
			in, err := recordfile.NewReader(strings.NewReader(input), recordfile.Options{})
			nodetest.Must(t, err)
			nodetest.Must(t, l.Run(t.Context(), in))

			for _, key := range []string{"siblings", "deleted", "repeated", "new"} {
				o, err := c.Get(t.Context(), bucketB(typ).Key(key), client.GetOptions{})
				if err != nil || len(o.Values) != 1 || string(o.Values[0].Body) != "last" {
					t.Errorf("type %q, key %s: got %+v, %v", typ, key, o, err)
				}
			}
		}
	})
}
