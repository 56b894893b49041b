package index

import (
	"fmt"
	"testing"
)

func TestPatternCacheCompilesOnceAndStaysSmall(t *testing.T) {
	var c patternCache
	for i := range 3 * maxCachedPatterns {
		first, err := c.decode(fmt.Sprintf("^%d$", i))
		again, _ := c.decode(fmt.Sprintf("^%d$", i))
		if err != nil || again != first || !first.MayMatch(fmt.Sprint(i)) || first.MayMatch("other") {
			t.Fatalf("pattern %d is wrong or was compiled again: %v", i, err)
		}
	}
	if len(c.patterns) != maxCachedPatterns {
		t.Errorf("the cache has %d patterns", len(c.patterns))
	}

	for range 2 {
		if _, err := c.decode("("); err == nil {
			t.Error("an invalid pattern was accepted")
		}
	}
}
