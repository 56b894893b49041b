package bulk

import (
	"context"
	"errors"
	"net/http"
	"path"
	"strings"
	"testing"
	"testing/synctest"

	"cartwheel/client"
)

// statusByKey is a node that responds to the read of each key with a fixed status.
type statusByKey map[string]int

func (s statusByKey) RoundTrip(r *http.Request) (*http.Response, error) {
	header := http.Header{"X-Cartwheel-Receipt": {"n=3"}}
	return &http.Response{StatusCode: s[path.Base(r.URL.Path)], Header: header, Body: http.NoBody, Request: r}, nil
}

// The cluster may take a record after the point for a retry, so the load must check both sides.
func TestResumedLoadChecksBothSidesOfItsPoint(t *testing.T) {
	const skipped, following = `{"key":"a","value":"1"}` + "\n", `{"key":"b","value":"2"}` + "\n"

	for name, c := range map[string]struct {
		statuses statusByKey
		want     error
	}{
		"both keys exist":           {statusByKey{"a": 200, "b": 200}, nil},
		"the skipped key is gone":   {statusByKey{"a": 404, "b": 200}, ErrEarlierRecordsMissing},
		"the following key is gone": {statusByKey{"a": 200, "b": 404}, ErrEarlierRecordsMissing},
		"a read fails":              {statusByKey{"a": 400, "b": 200}, client.ErrBadRequest},
		"the token may only write":  {statusByKey{"a": 401, "b": 401}, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			to, err := client.New(client.Config{Endpoints: []string{"node:8098"}, Retries: -1, HTTPClient: &http.Client{Transport: c.statuses}})
			if err != nil {
				t.Fatal(err)
			}
			defer to.Close()

			load := func(from ResumePoint, input string) *Loader {
				l := &Loader{Client: to, Explain: error.Error, Clients: 1, Resume: from, store: func(context.Context, []*loadItem) {}}
				l.Bucket.Name = "bucket"
				if err := l.Run(t.Context(), newTestReader(t, strings.NewReader(input))); err != nil {
					t.Fatal(err)
				}
				return l
			}
			point, _, _ := load(ResumePoint{}, skipped).ResumePoint()
			resumed := load(point, skipped+following)

			resumed.storer = &storer{}
			if err := resumed.checkSample(t.Context()); !errors.Is(err, c.want) {
				t.Errorf("%s: got %v, want %v", name, err, c.want)
			}
		})
	}
}
