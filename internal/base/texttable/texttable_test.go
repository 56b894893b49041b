package texttable

import (
	"slices"
	"testing"
)

func TestColumnsAlignOnATerminal(t *testing.T) {
	got := Lines([][]string{
		{"name", "keys", "state"},
		{"東京都", "7", "up"},
		{"e\u0301", "12345", "down"},
		{"\x1b[31;1mred\x1b[0;22m", "µs"},
	}, 1)
	want := []string{
		"name     keys  state",
		"東京都      7  up",
		"e\u0301       12345  down",
		"\x1b[31;1mred\x1b[0;22m        µs",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
