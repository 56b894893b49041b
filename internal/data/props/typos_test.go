package props

import (
	"encoding/json"
	"fmt"
	"testing"
)

// Typos are refused. Names that may be intentional are not, especially those of Riak and its
// extensions.
func TestMisspeltPropertiesAreRefused(t *testing.T) {
	empty := newSet(Defaults{N: 3})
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
		want := "<nil>"
		if meant != "" {
			want = fmt.Sprintf("%q is not a property that can be set; did you mean %s?", name, meant)
		}

		c := Change{key: newKey("", "b"), values: map[string]json.RawMessage{name: []byte("1")}}
		if got := fmt.Sprint(c.CheckSpelling(empty)); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
		if err := c.CheckSpelling(empty.Preview(c)); err != nil {
			t.Errorf("a client cannot send back the stored property %s: %v", name, err)
		}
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
