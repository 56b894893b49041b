package bulk

import (
	"fmt"
	"strings"
	"testing"
)

func TestImportRules(t *testing.T) {
	for name, row := range map[string]struct {
		p                   ImportResult
		verified, mayDelete bool
	}{
		"equal":          {ImportResult{Listed: 1}, true, true},
		"a stale key":    {ImportResult{Listed: 1, Stale: 1}, false, true},
		"a missed key":   {ImportResult{Listed: 1, Unlisted: 1}, false, false},
		"a cut list":     {ImportResult{Listed: 1, ListError: errListCut}, false, false},
		"nothing listed": {ImportResult{}, true, false},
	} {
		if reason := whyNotDelete(row.p, lastPassLists, true); row.p.Verified() != row.verified || (reason == "") != row.mayDelete {
			t.Errorf("%s: verified is %t, and the reason against deletes is %q", name, row.p.Verified(), reason)
		}
		if whyNotDelete(row.p, lastPassLists-1, true) == "" || whyNotDelete(row.p, lastPassLists, false) == "" {
			t.Errorf("%s: keys may be deleted without reliable lists", name)
		}
	}
}

// The keys are long enough for the shards to write blocks to the file.
func TestSpoolKnowsTheListsOfEachKey(t *testing.T) {
	s, err := newKeySpool()
	if err != nil {
		t.Fatal(err)
	}
	defer s.file.Close()
	const all = 1<<lastPassLists - 1
	name := func(lists listSet) string { return fmt.Sprint(lists, strings.Repeat("x", spoolBlockBytes/2)) }
	for i := range lastPassLists {
		s.startList(inPartialList)
		for lists := range listSet(all + 1) {
			if err := s.add(name(lists | 1<<i)); err != nil {
				t.Fatal(err)
			}
		}
		s.relabelList(1 << i)
	}

	keys, _, err := s.readRange(0, maxKeyMemory)
	if err != nil || len(keys) != all {
		t.Fatalf("%d keys, %v", len(keys), err)
	}
	for _, k := range keys {
		if k.key != name(k.lists) || k.lists.isMissedByAList(lastPassLists) != (k.lists != all) {
			t.Errorf("the key %.3s is in the lists %b", k.key, k.lists)
		}
	}
}
