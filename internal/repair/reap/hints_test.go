package reap

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// A hint that is gone when its member is asked may still be in flight to an owner. The response "no
// hint" is therefore valid only if the member has neither deleted a hint nor restarted since its
// promise.
func TestHintsCountOnlyIfNothingChangedSinceThePromise(t *testing.T) {
	doc := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 3, Tokens: 16}
	for _, name := range []string{"leader", "n2"} {
		doc.Members = append(doc.Members, ring.Member{UUID: name, Name: name, Weight: 1, Status: ring.StatusMember})
	}
	r, err := ring.New(doc)
	if err != nil {
		t.Fatal(err)
	}
	promised := vote{Run: 7, HandedOff: 3, Hints: 2}
	for name, c := range map[string]struct {
		lastPage vote // the response for the second of two pages
		proceeds bool
	}{
		"nothing has changed":      {vote{Run: 7, HandedOff: 3, Hinted: []int{0}}, true},
		"a hint was deleted":       {vote{Run: 7, HandedOff: 4}, false},
		"the member has restarted": {vote{Run: 9, HandedOff: 3}, false},
		"the member objects":       {vote{Run: 7, HandedOff: 3, Objection: "takes no writes"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			responses := []vote{{Run: 7, HandedOff: 3, Hinted: []int{1}}, c.lastPage}
			x := &round{view: &cluster.View{Ring: r}, Reaper: &Reaper{cfg: Config{
				Wait: func(context.Context, int) error { return nil },
				Call: func(context.Context, string, cluster.Kind, []byte) ([]byte, error) {
					response := responses[0]
					responses = responses[1:]
					return json.Marshal(response)
				},
			}}}
			f := &searchResult{}
			for i := range pageRecords + 2 {
				f.records = append(f.records, record{name: fmt.Sprint(i)})
			}
			err := x.excludeHinted(t.Context(), []*searchResult{f}, []vote{{}, promised})
			if (err == nil) != c.proceeds {
				t.Fatalf("the error is %v, and the round should go on: %v", err, c.proceeds)
			}
			if !c.proceeds {
				return
			}
			if len(f.records) != pageRecords {
				t.Errorf("%d records may be reaped, want %d", len(f.records), pageRecords)
			}
			if len(f.postponed) != 2 {
				t.Errorf("%d records are postponed, want 2", len(f.postponed))
			}
			for _, rec := range f.records {
				if rec.name == "1" || rec.name == fmt.Sprint(pageRecords) {
					t.Errorf("record %s has a hint, and would be reaped", rec.name)
				}
			}
		})
	}
}
