package bulk

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// downgradedNode ends the first list with values after one key, and then acts as a node of the PreviousRelease.
type downgradedNode struct {
	http.RoundTripper
	isDowngraded bool
}

func (n *downgradedNode) RoundTrip(r *http.Request) (*http.Response, error) {
	if n.isDowngraded {
		return asPreviousRelease{n.RoundTripper}.RoundTrip(r)
	}

	resp, err := n.RoundTripper.RoundTrip(r)
	if err != nil || !r.URL.Query().Has("values") {
		return resp, err
	}
	n.isDowngraded = true

	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	firstChunk, _, _ := bytes.Cut(body, []byte("]}"))
	resp.Body = io.NopCloser(strings.NewReader(string(firstChunk) + "]}"))
	return resp, err
}

func TestExportContinuesAtANodeOfThePreviousRelease(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		node := startOtherCluster(env)
		for _, key := range []string{"a", "b", "c"} {
			node.Put(key, "v")
		}

		transport := &downgradedNode{RoundTripper: env.HTTP.Transport}
		c, err := client.New(client.Config{HTTPClient: &http.Client{Transport: transport}, Endpoints: []string{node.Self().HTTP}})
		nodetest.Must(t, err)
		defer c.Close()

		bucket := client.Bucket{Name: "b"}
		got, err := exportThrough(c, bucket, client.Quorum{})
		want, wholeErr := exportThrough(connectTo(node), bucket, client.Quorum{})
		nodetest.Must(t, errors.Join(err, wholeErr))
		if got != want || strings.Count(want, "\n") != 3 || !transport.isDowngraded {
			t.Errorf("the interrupted export has\n%sinstead of\n%s", got, want)
		}
	})
}
