package health

import (
	"fmt"
	"strings"
	"testing"
)

// parseReplicas parses a list such as "x:a1b1 - ?". That example has a replica with digest x and
// counter 1 for the actors a and b, an owner without the key, and an owner that did not respond.
func parseReplicas(text string) (list []Replica) {
	for field := range strings.FieldsSeq(text) {
		c := Replica{Unresponsive: field == "?", Missing: field == "-"}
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

func TestCompareReplicas(t *testing.T) {
	for _, tc := range []struct{ name, replicas, want string }{
		{"equal", "x:a1 x:a1 x:a1", "same same same"},
		{"no owner has the key", "- -", "none none"},
		{"one owner lacks the key", "x:a1 -", "same missing"},
		{"one behind", "x:a2 y:a1", "same behind"},
		{"the newest may be alone", "y:a1 y:a1 x:a2", "behind behind same"},
		{"concurrent", "x:a1 y:b1", "behind behind"},
		{"same clock, other siblings", "x:a1b1 y:a1b1 x:a1b1", "same differs same"},
		{"the first digest wins a tie", "x:a1 y:a1", "same differs"},
		{"unresponsive owners", "? x:a1 ?", "unknown same unknown"},
		{"unresponsive, and no other owner has the key", "? -", "unknown none"},
		{"no owners", "", ""},
	} {
		if got := strings.Trim(fmt.Sprint(CompareReplicas(parseReplicas(tc.replicas))), "[]"); got != tc.want {
			t.Errorf("%s: %s: got %s, want %s", tc.name, tc.replicas, got, tc.want)
		}
	}
}
