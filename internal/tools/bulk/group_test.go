package bulk

import (
	"strings"
	"testing"
)

func TestSplitChunk(t *testing.T) {
	for _, tt := range []struct {
		keys, want   string
		coordinators int
	}{
		{"", "", 0},
		{"a1 a2", "a1 a2 | ", 1},
		{"a1 b1 a2 c1 a3 b2", "a1 a2 | a3 | b1 b2 | c1 | ", 3},
	} {
		var items []*loadItem
		for key := range strings.FieldsSeq(tt.keys) {
			items = append(items, &loadItem{key: key})
		}
		chunks, coordinators := splitChunk(items, 2, func(key string) string { return key[:1] })
		got := ""
		for _, chunk := range chunks {
			for _, i := range chunk {
				got += i.key + " "
			}
			got += "| "
		}
		if got != tt.want || coordinators != tt.coordinators {
			t.Errorf("%q: got %q with %d coordinators, want %q", tt.keys, got, coordinators, tt.want)
		}
	}
}
