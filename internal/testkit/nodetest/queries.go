package nodetest

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"cartwheel/internal/data/scan"
)

// KeyQueries are the unsorted and the sorted query for the keys of bucket b.
var KeyQueries = []scan.Query{{Bucket: "b"}, {Bucket: "b", Sorted: true}}

// ListNames runs a list on the node, and returns the names in sorted order. If after is not nil, it
// is called after each batch with the number of batches so far.
func (m *Node) ListNames(q scan.Query, after func(batches int)) ([]string, error) {
	var got []string
	batches := 0
	err := m.Lister().List(context.Background(), q, func(names []string) error {
		got = append(got, names...)
		batches++
		if after != nil {
			after(batches)
		}
		return nil
	})
	if q.Sorted && !slices.IsSorted(got) {
		m.Env.T.Errorf("%s: not sorted: %.200q", m.Config.Name, got)
	}
	slices.Sort(got)
	return got, err
}

// WantList fails the test unless a list returns exactly the names in want, which must be sorted.
func (m *Node) WantList(q scan.Query, want []string) {
	m.Env.T.Helper()
	got, err := m.ListNames(q, nil)
	if err != nil || !slices.Equal(got, want) {
		m.Env.T.Errorf("%s: %+v: %v\n got %d: %.300q\nwant %d: %.300q", m.Config.Name, q, err, len(got), got, len(want), want)
	}
}

// indexPage is the response to a query or a list with values.
type indexPage struct {
	Keys         []string
	Objects      []map[string]any
	Continuation string
}

// AwaitPage returns the response to a query, which may fail with 503 for a while.
func (m *Node) AwaitPage(path string) (page indexPage) {
	m.Env.T.Helper()
	var resp Response
	m.Env.Await("a complete response to "+path, func() bool {
		var err error
		resp, err = m.Request("GET", path, "")
		return err == nil && resp.Status != http.StatusServiceUnavailable
	})
	if err := json.Unmarshal([]byte(resp.Body), &page); err != nil || resp.Status != http.StatusOK {
		m.Env.T.Fatalf("%s: %v: %v", path, resp, err)
	}
	return page
}

// WantKeys fails the test unless a query returns the keys in want, which are separated by spaces.
func (m *Node) WantKeys(path, want string) {
	m.Env.T.Helper()
	if got := strings.Join(m.AwaitPage(path).Keys, " "); got != want {
		m.Env.T.Errorf("%s: got the keys %q, want %q", path, got, want)
	}
}
