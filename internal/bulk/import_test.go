package bulk

import (
	"fmt"
	"strings"
	"testing"
)

func TestSpoolGivesEachKeyOnceInSmallParts(t *testing.T) {
	s, err := newSpool()
	if err != nil {
		t.Fatal(err)
	}
	defer s.file.Close()
	for i := range 3000 {
		if err := s.add(fmt.Sprint("a key with\na line end, and longer than a hash ", i%2000)); err != nil {
			t.Fatal(err)
		}
	}
	seen, given := map[string]bool{}, 0
	for from := uint64(0); from < endRank; {
		var keys []ranked
		if keys, from, err = s.next(from, 10_000); err != nil || len(keys) > 200 {
			t.Fatalf("%d keys at once, %v", len(keys), err)
		}
		for _, k := range keys {
			seen[k.key] = true
			given++
		}
	}
	if len(seen) != 2000 || given != 2000 {
		t.Errorf("%d keys, %d different ones", given, len(seen))
	}
}

func TestRiakListIsCompleteOrAnError(t *testing.T) {
	for body, complete := range map[string]bool{
		`{"keys":[]}{"keys":["a"]}{"keys":[]}`: true, `{"buckets":[]}`: true,
		``: false, `{}`: false, `<html>`: false, `{"keys":[]}{"keys":["a"]}`: false, `{"keys":[]}{"ke`: false,
		`{"keys":[]}{"error":"timeout"}`: false, `{"error":["x"]}{"keys":[]}`: false,
	} {
		if err := readList(strings.NewReader(body), func(string) error { return nil }); (err == nil) != complete {
			t.Errorf("%s: %v", body, err)
		}
	}
}

func TestImportIsNotVerifiedWithTooFewKeys(t *testing.T) {
	for here, want := range map[int64]bool{2: false, 3: true, 4: true} {
		if got := (Imported{Copied: 2, Same: 1, Deleted: 5, Here: here}).Verified(); got != want {
			t.Errorf("3 keys in Riak, %d here: verified is %t", here, got)
		}
	}
}
