package output

import (
	"strings"
	"testing"
	"unicode/utf8"
)

// A carriage return reaches only the last row of a wrapped line, so each update would leave a row behind.
func TestSpinnerStaysOnOneRow(t *testing.T) {
	var screen strings.Builder
	show, finish := newSpinner(&screen)
	show(`dropping config with the prefix "app/db/": 1234567 of 12345678 keys, 10%, about 1h3m20s left`)
	finish()

	for row := range strings.SplitSeq(screen.String(), "\r") {
		if columns := utf8.RuneCountInString(row); columns > TerminalWidth(&screen) {
			t.Errorf("the row %q has %d columns", row, columns)
		}
	}

	for _, want := range []string{"dropping config", "10%, about 1h3m20s left"} {
		if !strings.Contains(screen.String(), want) {
			t.Errorf("the spinner %q lacks %q", screen.String(), want)
		}
	}
}
