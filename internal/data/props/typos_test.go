package props

import (
	"fmt"
	"strings"
	"testing"
)

// Typos cause a warning. Names that may be intentional do not, especially those of Riak and its
// extensions.
func TestTypoWarnings(t *testing.T) {
	for name, meant := range map[string]string{
		"alow_mult": "allow_mult", "allow_mutl": "allow_mult", "allowMult": "allow_mult",
		"Allow-Mult": "allow_mult", "allow_multi": "allow_mult",
		"nval": "n_val", "N_VAL": "n_val", "n_vla": "n_val", "DW": "dw", "last_write_win": "last_write_wins",
		"n": "n_val", "N": "n_val", "W": "w", "sloppy": "sloppy_quorum", "replication_factor": "n_val", "LWW": "last_write_wins",
		"requires_context": "require_context",
		"allow_mult":       "", "r": "", "name": "", "nam": "", "activ": "", "x": "", "rr": "", "ttl": "", "": "",
		"changes": "", "indexes": "", "chnges": "changes", "indexs": "indexes",
		"owner": "", "_": "",
		"backend": "", "search": "", "search_index": "", "repl": "", "claimant": "", "hll_precision": "",
		"w1c_async_replies": "", "has_precommit": "",
	} {
		want := "[]"
		if meant != "" {
			want = fmt.Sprintf("[%q has no effect; did you mean %s?]", name, meant)
		}
		if got := fmt.Sprint(TypoWarnings([]string{name})); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
	change, err := ParseChange("", "b", []byte(`{"props":{"r":1,"nval":2,"alow_mult":false,"backend":"x"}}`))
	if err != nil {
		t.Fatal(err)
	}
	if got := change.Doubts(); len(got) != 2 || !strings.HasPrefix(got[0], `"alow_mult"`) ||
		!strings.HasPrefix(got[1], `"nval"`) {
		t.Errorf("got %q", got)
	}
	var many []string
	for i := range 100 {
		many = append(many, "allow"+strings.Repeat("_", i+2)+"mult")
	}
	if got := TypoWarnings(many); len(got) != maxTypoWarnings || len(strings.Join(got, "")) > 120*maxTypoWarnings {
		t.Errorf("%d warnings: %q", len(got), got)
	}
}

// Riak's Erlang client can read a function reference only with "mod" first, so that order must hold
// even after another client has sent the fields in a different order.
func TestErlangFunctionsListModuleFirst(t *testing.T) {
	for given, want := range map[string]string{
		`{"fun":"f","mod":"m"}`:       `{"mod":"m","fun":"f"}`,
		`{"mod":"m","fun":"f"}`:       `{"mod":"m","fun":"f"}`,
		`{"fun":"f"}`:                 `{"fun":"f"}`,
		`{"mod":"m","jsanon":"f"}`:    `{"jsanon":"f","mod":"m"}`,
		`{"fun":"f","mod":"m","a":1}`: `{"a":1,"fun":"f","mod":"m"}`,
		`"none"`:                      `"none"`,
	} {
		change, err := ParseChange("", "b", []byte(`{"props":{"linkfun":`+given+`}}`))
		if err != nil || string(change.values["linkfun"]) != want {
			t.Errorf("%s: got %s, %v", given, change.values["linkfun"], err)
		}
	}
}
