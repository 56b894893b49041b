package storage

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"cartwheel/vclock"
)

// Range finds the hints of one owner and partition, with their objects, and no other records.
func TestHintNames(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	for _, owner := range []string{"", "a", "ab"} {
		for _, p := range []uint16{0, 2} {
			for i, size := range []int{10, 120_000, 10} { // The second value is stored in chunks.
				k := Key{Partition: p, Hint: owner, Name: fmt.Sprint(owner, p, "-", i)}
				mustPut(t, s, k, vclock.Write{Value: []byte(repeated(size, "v"))})
			}
		}
	}
	var got []string
	err := s.Range("a", func(n *Cursor) error {
		for _, p := range []uint16{2, 1, 0} {
			for ok := n.Seek(p, fmt.Sprint("a", p, "-1")); ok; ok = n.Next() {
				live, err := n.Live(nil)
				if err != nil {
					return err
				}
				o, err := n.Object()
				if err != nil {
					return err
				}
				got = append(got, fmt.Sprintf("%s %t %d", n.Name(), live, len(o.Siblings[0].Value)))
			}
		}
		return n.Err()
	})
	want := []string{"a2-1 true 120000", "a2-2 true 10", "a0-1 true 120000", "a0-2 true 10"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if err := s.Range(strings.Repeat("o", 1000), func(*Cursor) error { return nil }); err == nil {
		t.Error("an empty owner was accepted")
	}
}
