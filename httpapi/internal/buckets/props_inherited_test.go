package buckets_test

import (
	"testing"

	"cartwheel/internal/data/props"
	. "cartwheel/internal/testkit/apitest"
)

func TestSettingsThatEqualThoseOfTheType(t *testing.T) {
	const settings = `"indexes":{"a_bin":"/a"},"changes":"1h","max_value_bytes":2000000`

	for _, test := range []struct {
		name, prefix string
		body         string // "" sends back all properties
		isKept       bool
	}{
		{"alone", "", `{"props":{` + settings + `}}`, true},
		{"with a new quorum", "/v1", `{"w":"all",` + settings + `}`, true},
		{"sent back", "", "", false},
		{"sent back to v1", "/v1", "", false},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := NewCluster(t)
			a := c.NewAPI(t)
			put := func(path, body string) {
				t.Helper()
				WantResponse(t, Do(a, "PUT", path, body, "Content-Type", "application/json"), 204, "")
			}
			put("/v1/types/t/props", "{"+settings+"}")

			path := test.prefix + "/types/t" + BucketProps
			if test.body == "" {
				test.body = ReadText(t, Do(a, "GET", path, ""))
			}
			put(path, test.body)

			put("/v1/types/t/props", `{"indexes":null,"changes":0,"max_value_bytes":null}`)
			p := c.Table.Set().Bucket("t", "b")
			for name, isKept := range map[string]bool{
				"index": props.Indexes.Get(p) != "", "feed": props.Changes.Get(p) > 0, "limit": p.MaxValueBytes > 0,
			} {
				if isKept != test.isKept {
					t.Errorf("the bucket has kept its %s: %t, want %t", name, isKept, test.isKept)
				}
			}

			// This is the manual's way to remove the copies.
			WantResponse(t, Do(a, "DELETE", path, ""), 204, "")
			p = c.Table.Set().Bucket("t", "b")
			if props.Indexes.Get(p) != "" || props.Changes.Get(p) > 0 || p.MaxValueBytes > 0 {
				t.Errorf("the bucket does not follow its type again: %+v", p)
			}
		})
	}
}
