package job

import (
	"errors"
	"iter"
	"slices"
	"strings"
	"testing"

	"cartwheel/client"
)

var errGaps = &client.PartialError{Gaps: []client.Gap{{Partition: 1, Reason: "r"}}}

// letters yields each letter of text, and then err unless it is nil.
func letters(text string, err error) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for letter := range strings.SplitSeq(text, "") {
			if !yield(letter, nil) {
				return
			}
		}
		if err != nil {
			yield("", err)
		}
	}
}

func TestStrictFirstList(t *testing.T) {
	itself := func(name string) string { return name }
	mayMiss := client.ErrMayMissWrites

	for name, c := range map[string]struct {
		limit           int
		nameOf          func(string) string
		strict, partial iter.Seq2[string, error]
		want            string
		wantErr         error
	}{
		"complete":                {0, nil, letters("ba", nil), nil, "ba", nil},
		"another failure":         {0, itself, letters("a", errQuorum), nil, "a", errQuorum},
		"gaps from the start":     {0, nil, letters("", mayMiss), letters("ba", errGaps), "ba", errGaps},
		"healed in between":       {0, nil, letters("", mayMiss), letters("ba", nil), "ba", nil},
		"sorted, later":           {0, itself, letters("ab", mayMiss), letters("abcd", errGaps), "abcd", errGaps},
		"a name has gone missing": {3, itself, letters("ab", mayMiss), letters("bcd", errGaps), "abc", errGaps},
		"unsorted, later":         {0, nil, letters("b", mayMiss), nil, "b", mayMiss},
	} {
		var got string
		var gotErr error
		for letter, err := range StrictFirstList(c.limit, c.nameOf, func(isPartial bool) iter.Seq2[string, error] {
			if isPartial {
				return c.partial
			}
			return c.strict
		}) {
			got += letter
			gotErr = err
		}

		if got != c.want || !errors.Is(gotErr, c.wantErr) {
			t.Errorf("%s: got %q and %v", name, got, gotErr)
		}
	}
}

func TestRunnerKeepsGaps(t *testing.T) {
	var r Runner
	if err := r.ReadDespiteGaps(func(bool) error { return errQuorum }); err != errQuorum || r.Gaps() != nil {
		t.Errorf("a failure became %v, with the gaps %v", err, r.Gaps())
	}

	err := r.ReadDespiteGaps(func(isPartial bool) error {
		if isPartial {
			return errGaps
		}
		return client.ErrMayMissWrites
	})
	err = errors.Join(err, r.ReadDespiteGaps(func(bool) error { return nil }))
	if err != nil || r.Gaps() != errGaps {
		t.Errorf("got %v, with the gaps %v", err, r.Gaps())
	}
}

func TestDescribeGaps(t *testing.T) {
	gaps := []client.Gap{{Partition: client.AnyPartition, Reason: "a"}}
	for _, p := range []int{0, 1, 2, 3, 5, 7, 8, 10, 11, 12} {
		gaps = append(gaps, client.Gap{Partition: p, Reason: "b"})
	}
	gaps = append(gaps, client.Gap{Partition: 13, Reason: "c"})

	want := []string{"gap: a", "gap in partitions 0-3, 5, 7, 8, 10-12: b", "gap in partition 13: c"}
	if got := DescribeGaps(gaps); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
