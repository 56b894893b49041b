package buckets_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/scan"
	. "cartwheel/internal/testkit/apitest"
)

// If the owners of buckets with a smaller n_val than their type are down, these buckets are listed
// anyway. Every bucket still appears once and in order across pages. Lists of other types are not
// affected.
func TestListBucketsWhileMembersAreDown(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	json200 := []string{"Content-Type", "application/json"}
	for name, n := range map[string]int{"a one": 1, "b05": 1, "b055 two": 2, "b19": 1, "wide": 5, "z one": 1} {
		WantResponse(t, Do(a, "PUT", "/buckets/"+strings.ReplaceAll(name, " ", "%20")+"/props", fmt.Sprintf(`{"props":{"n_val":%d}}`, n), json200...), 204, "-")
	}
	var seen []string
	for i := range 20 {
		name := fmt.Sprintf("b%02d", i)
		WantResponse(t, Do(a, "PUT", "/buckets/"+name+"/keys/k", "1", "Content-Type", "text/plain"), 204, "")
		seen = append(seen, name)
	}
	WantResponse(t, Do(a, "PUT", "/types/t/props", `{"props":{}}`, json200...), 204, "")
	WantResponse(t, Do(a, "PUT", "/types/t/buckets/typed/keys/k", "1", "Content-Type", "text/plain"), 204, "")
	atLeast := 0 // the smallest n_val for which enough members are up
	var asked []int
	c.OnList = func(ctx context.Context, q scan.Query, visit func([]string) error) error {
		asked = append(asked, q.N)
		if q.N < atLeast {
			return &scan.IncompleteError{Gaps: coverage.Gaps{1: {Required: 1}}, Total: 16}
		}
		names := c.Names(q)
		if q.Limit > 0 {
			names = names[:min(q.Limit, len(names))]
		}
		for batch := range slices.Chunk(names, 3) {
			if err := visit(batch); err != nil {
				return err
			}
		}
		return nil
	}
	with := func(more ...string) []string {
		all := append(slices.Clone(seen), more...)
		slices.Sort(all)
		return all
	}
	for _, test := range []struct {
		atLeast int
		want    []string
		asked   []int
	}{
		{1, with(), []int{1}},
		{2, with("a one", "z one"), []int{1, 2}},
		{3, with("a one", "b055 two", "z one"), []int{1, 2, 3}},
	} {
		atLeast, asked = test.atLeast, nil
		var got struct{ Buckets []string }
		if err := json.Unmarshal([]byte(ReadText(t, Do(a, "GET", "/buckets?buckets=true", ""))), &got); err != nil {
			t.Fatal(err)
		}
		if slices.Sort(got.Buckets); !slices.Equal(got.Buckets, test.want) || !slices.Equal(asked, test.asked) {
			t.Errorf("from n_val %d on: got %q, want %q; asked at %v, want %v", atLeast, got.Buckets, test.want, asked, test.asked)
		}
		for limit := 1; limit < 30; limit++ {
			if got := listAllPages(t, a, fmt.Sprintf("/buckets?buckets=true&limit=%d", limit), "buckets", func() {}); !slices.Equal(got, test.want) {
				t.Errorf("from n_val %d on, %d a page: got %q, want %q", atLeast, limit, got, test.want)
			}
		}
		WantResponse(t, Do(a, "GET", "/buckets?buckets=count", ""), 200, fmt.Sprintf(`{"count":%d}`+"\n", len(test.want)))
		WantResponse(t, Do(a, "GET", "/buckets?buckets=true&prefix=a&sort=true", ""), 200, map[bool]string{true: `{"buckets":["a one"]}`, false: `{"buckets":[]}`}[atLeast > 1]+"\n")
		asked = nil
		WantResponse(t, Do(a, "GET", "/types/t/buckets?buckets=true", ""), 200, `{"buckets":["typed"]}`+"\n")
		if !slices.Equal(asked, []int{3}) {
			t.Errorf("a list of another type asked at %v", asked)
		}
	}
	atLeast = 4
	WantResponse(t, Do(a, "GET", "/buckets?buckets=true", ""), 503, "-")
}
