package httpapi

import (
	"bufio"
	"strings"
	"testing"

	"cartwheel/vclock"
)

func TestStreamedLineEqualsEncodedOne(t *testing.T) {
	text := strings.Repeat("€\x00<\"\u2028😀", pieceBytes)
	for _, values := range [][]string{{text}, {text + "\xff"}, {"", text, "\xff"}} {
		answer := func(bytes int64) *batchAnswer {
			b := &batchAnswer{Key: "k", bytes: bytes}
			for _, v := range values {
				b.Siblings = append(b.Siblings, b.value(&vclock.Sibling{Value: []byte(v)}))
			}
			if len(values) == 1 {
				b.batchValue, b.Siblings = b.Siblings[0], nil
			}
			return b
		}
		var got strings.Builder
		out := bufio.NewWriter(&got)
		if answer(pieceBytes+1).stream(out) != nil || out.Flush() != nil || got.String() != string(answer(0).encode()) {
			t.Errorf("%d values: %.200s", len(values), got.String())
		}
	}
}
