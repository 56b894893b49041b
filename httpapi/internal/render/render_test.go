package render

import (
	"bufio"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/keyops"
	"cartwheel/vclock"
)

// A streamed result must have the same bytes as the same result encoded at once.
func TestStreamedLineEqualsEncodedOne(t *testing.T) {
	text := strings.Repeat("€\x00<\"\u2028😀", streamPieceBytes)
	for _, values := range [][]string{{text}, {text + "\xff"}, {"", text, "\xff"}} {
		var v keyops.View
		for _, value := range values {
			v.Visible = append(v.Visible, vclock.Sibling{Value: []byte(value)})
		}
		v.MergedETag = `"tag"`
		small := NewResult(&v, "", Options{})
		v.Object.Siblings = v.Visible // The size of the stored object decides whether a result is streamed.
		large := NewResult(&v, "", Options{})
		var got strings.Builder
		out := bufio.NewWriter(&got)
		if err := errors.Join(large.WriteStreamed(out), out.Flush()); err != nil {
			t.Fatal(err)
		}
		if got.String() != string(new(Encoder).Encode(&small)) {
			t.Errorf("%d values: %.200s", len(values), got.String())
		}
	}
}

// A boundary that occurs in a value is not used.
func TestBoundary(t *testing.T) {
	next := 'a'
	letters := func() string { next++; return string(next - 1) }
	if got := NewBoundary([]vclock.Sibling{{Value: []byte("xa")}, {Value: []byte("b-c")}, {}}, letters); got != "d" {
		t.Errorf("got %q, want d", got)
	}
}

func TestHTTPDate(t *testing.T) {
	for at := time.Unix(0, 0).UTC(); at.Year() < 11000; at = at.Add(9001*time.Hour + 67*time.Second) {
		if got, want := HTTPDate(at), at.Format(http.TimeFormat); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}
