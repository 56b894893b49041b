package fastpath

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
)

func TestHeaderWriterMatchesNetHTTP(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	one := func(of ...string) string { return of[random.IntN(len(of))] }
	var f headerWriter
	cached := 0
	for range 5000 {
		h := http.Header{}
		for range random.IntN(4) {
			name := one("A", "B", "ETag", one("b", "x-a_b.c", "a|b", "a b", "", strings.Repeat("n", 100)))
			h[name] = []string{}
			for range random.IntN(3) {
				h[name] = append(h[name], one("v", "ä", "", " a b\t", one("w", "a\r\nB: c", "a\n", "\ra", strings.Repeat("v", 5000))))
			}
		}
		for i := range (maxCachedNames + 1) * (random.IntN(50) / 49) {
			h[fmt.Sprint("M", i)] = []string{"m"}
		}
		var got, want strings.Builder
		out := bufio.NewWriter(&got)
		f.write(out, h)
		if err := out.Flush(); err != nil || h.Write(&want) != nil || got.String() != want.String() {
			t.Fatalf("%q: %q, want %q: %v", h, got.String(), want.String(), err)
		}
		if _, ok := f.appendCached(nil, h); ok {
			cached++
		}
	}
	if cached < 2500 {
		t.Errorf("only %d headers were written without net/http", cached)
	}
}
