package clustertest

import (
	"io"
	"net/http"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/tools/bulk"
	"cartwheel/internal/tools/recordfile"
)

// splitBalancer is a load balancer that sends streamed lists to another node than all other requests.
type splitBalancer struct{ lister *nodetest.Node }

func (b splitBalancer) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Query().Get("keys") == "stream" {
		r = r.Clone(r.Context())
		r.URL.Host = b.lister.Self().HTTP
	}
	return b.lister.Env.HTTP.Transport.RoundTrip(r)
}

func TestExportThroughTwoZonesSkipsNoListedKey(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, east, west := startPerZone(env, 1, 1, 2)
		nodetest.PauseRepair(nodes, true)
		east[0].MergeLocally("k", "", nodetest.NewObject(1, 1, false))
		export := func(scope string) (keys int64, err error) {
			e := bulk.Exporter{Bucket: client.Bucket{Name: "b"}, List: client.ListOptions{Scope: scope}, Out: recordfile.NewWriter(io.Discard)}
			e.Client, err = client.New(client.Config{
				HTTPClient: &http.Client{Transport: splitBalancer{east[0]}}, Endpoints: []string{west[0].Self().HTTP},
			})
			nodetest.Must(t, err)
			defer e.Client.Close()
			err = e.Run(t.Context())
			return e.Progress().Counts[bulk.Exported], err
		}
		for _, scope := range []string{client.ScopeLocal, ""} {
			if keys, err := export(scope); keys != 1 || err != nil {
				t.Errorf("the export with the scope %q has %d keys: %v", scope, keys, err)
			}
		}
	})
}
