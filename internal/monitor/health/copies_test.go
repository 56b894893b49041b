package health

import (
	"fmt"
	"strings"
	"testing"
)

// copies reads "x:a1b1 - ?": a copy with digest x whose clock has the first event of the actors a and b, an owner without a
// copy, and one that has not answered.
func copies(text string) (list []Copy) {
	for field := range strings.FieldsSeq(text) {
		c := Copy{Silent: field == "?", Missing: field == "-"}
		if digest, clock, ok := strings.Cut(field, ":"); ok {
			c.Digest, c.Clock = digest, map[string]uint64{}
			for ; clock != ""; clock = clock[2:] {
				c.Clock[clock[:1]] = uint64(clock[1] - '0')
			}
		}
		list = append(list, c)
	}
	return list
}

func TestCompareCopies(t *testing.T) {
	for _, tc := range []struct{ name, copies, want string }{
		{"equal", "x:a1 x:a1 x:a1", "same same same"},
		{"nowhere", "- -", "none none"},
		{"one owner without", "x:a1 -", "same missing"},
		{"one behind", "x:a2 y:a1", "same behind"},
		{"the newest may be alone", "y:a1 y:a1 x:a2", "behind behind same"},
		{"concurrent", "x:a1 y:b1", "behind behind"},
		{"same clock, other siblings", "x:a1b1 y:a1b1 x:a1b1", "same differs same"},
		{"as many of each: the first counts", "x:a1 y:a1", "same differs"},
		{"silent", "? x:a1 ?", "unknown same unknown"},
		{"silent, and nowhere else", "? -", "unknown none"},
		{"no owners", "", ""},
	} {
		if got := strings.Trim(fmt.Sprint(CompareCopies(copies(tc.copies))), "[]"); got != tc.want {
			t.Errorf("%s: %s: got %s, want %s", tc.name, tc.copies, got, tc.want)
		}
	}
}
