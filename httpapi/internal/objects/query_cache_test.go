package objects

import "testing"

func TestUniqueURLsShareOneCachedQuery(t *testing.T) {
	var cache queryCache
	allocations := testing.AllocsPerRun(100, func() {
		for _, raw := range [...]string{"_=1a&vtag=x&timeout=5000", "_=2b&vtag=x&timeout=5000"} {
			if p, problems := cache.parse(raw); problems != nil || p.vtag.Value != "x" {
				t.Fatalf("%s has the vtag %q and the problems %q", raw, p.vtag.Value, problems)
			}
		}
	})
	if allocations != 0 {
		t.Errorf("two reads made %v allocations, want 0", allocations)
	}

	for _, raw := range []string{"_=%zz&r=1", "_=a;b&r=1", "_=1", "_=1&r=x"} {
		_, want := parseParams(raw)
		if _, got := cache.parse(raw); len(got) != len(want) {
			t.Errorf("%s has the problems %q, want %q", raw, got, want)
		}
	}
}
