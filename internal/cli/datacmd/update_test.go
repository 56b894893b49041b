package datacmd_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/testkit/clitest"
)

// echoUpdates makes the node respond to an update with a value that is the request's body, so that a command prints
// the operation that it has sent.
func echoUpdates(f *clitest.FakeNode) {
	f.Intercept = func(w http.ResponseWriter, r *http.Request, body []byte) bool {
		w.Header().Set("X-Cartwheel-Receipt", "attempt="+r.Header.Get("X-Cartwheel-Attempt")+" ttl="+r.Header.Get("X-Cartwheel-Expires"))
		switch query := r.URL.Query(); {
		case r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, "/counters/riak"):
			fmt.Fprint(w, 7)
		case r.Method == http.MethodGet:
			w.WriteHeader(http.StatusNotFound)
		case strings.HasSuffix(r.URL.Path, "/gone"):
			w.WriteHeader(http.StatusNoContent)
		case strings.HasSuffix(r.URL.Path, "/down"):
			http.Error(w, "W-value unsatisfied: 1/2", http.StatusServiceUnavailable)
		case r.Method == http.MethodPost && strings.Contains(r.URL.Path, "/keys/"):
			w.Header().Set("X-Cartwheel-Error-Code", "wrong_data_type")
			http.Error(w, "this bucket has the data type set, so it does not accept plain values", http.StatusConflict)
		case query.Has("returnvalue"):
			_, _ = w.Write(body)
		case query.Has("returnbody"):
			fmt.Fprintf(w, `{"type":"set","value":%s}`, body)
		default:
			w.WriteHeader(http.StatusNoContent)
		}
		return true
	}
}

func TestIncr(t *testing.T) {
	echoUpdates(clitest.StartFakeNode(t))
	for _, tc := range []struct {
		args   string
		code   int
		stdout string
		words  []string
	}{
		{"incr b k", 0, "1\n", nil},
		{"incr b k +5", 0, "5\n", nil},
		{"incr b k -15 --w 2", 0, "-15\n", nil},
		{"incr b k -- -5", 0, "-5\n", nil},
		{"--type counters incr --notfound-ok b -7 -9223372036854775808", 0, "-9223372036854775808\n", nil},
		{"incr b k -5 -q", 0, "", nil},
		{"incr b k -v --ttl 2m -5", 0, "-5\n", []string{"attempt=1 ttl=+120000ms"}},
		{"incr b k -v --request-id " + strings.Repeat("a", 32), 0, "1\n", []string{"attempt=2"}},
		{"incr b k -1.5", 2, "", []string{`the amount "-1.5" is not a whole number`}},
		{"incr b k 9223372036854775808", 2, "", []string{"64 bits"}},
		{"incr b k -v --ttl never -5", 0, "-5\n", []string{"attempt=1 ttl=never"}},
		{"incr b k --ttl -5", 2, "", []string{`--ttl "-5"`}},
		{"incr b k -5 --type", 2, "", []string{"flag needs an argument: --type"}},
		{"incr b k -x", 2, "", []string{"unknown shorthand flag"}},
		{"incr b k -q --json", 2, "", []string{"--quiet cannot be combined"}},
		{"incr b riak", 1, "", []string{`give the type "default"`, `or the type "counters"`}},
		{"incr b riak --type default", 0, "1\n", nil},
		{"incr b riak --type counters", 0, "1\n", nil},
		{"incr b gone", 7, "", []string{"the update succeeded, but"}},
		{"incr b down", 5, "", []string{"W-value unsatisfied", "retry safely with --request-id"}},
		{"put b k v --type sets", 1, "", []string{"cartwheel incr", "cartwheel update"}},
	} {
		clitest.Run(t, "", strings.Fields(tc.args)...).Expect(t, tc.args, tc.code, tc.stdout, tc.words...)
	}
}

func TestUpdate(t *testing.T) {
	echoUpdates(clitest.StartFakeNode(t))
	const op = `{"add":"a"}`
	file := filepath.Join(t.TempDir(), "op.json")
	if err := os.WriteFile(file, []byte(op+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	run := func(stdin string, args ...string) clitest.Result {
		return clitest.Run(t, stdin, append([]string{"update", "b", "k", "--type", "sets"}, args...)...)
	}
	run("", op).Expect(t, "an argument", 0, op+"\n")
	run(op).Expect(t, "standard input", 0, op+"\n")
	run(op, "-").Expect(t, "a dash", 0, op+"\n")
	run("", "--file", file).Expect(t, "a file", 0, op+"\n")
	run("", op, "--context", "c\n").Expect(t, "a context", 0, `{"context":"c","add":"a"}`+"\n")
	run("", op, "--file", file).Expect(t, "two operations", 2, "", "not both")
	run("", "--file", file+".missing").Expect(t, "a missing file", 1, "", "op.json.missing")
	run("", "milk").Expect(t, "not JSON", 2, "", "not valid JSON")
	run("", "{\"add\":\"\xff\"}").Expect(t, "not UTF-8", 2, "", "not valid UTF-8")
	clitest.Run(t, "", "update", "b", "k", op).Expect(t, "no bucket type", 2, "", "use a bucket type such as sets")
}

func TestGetPrintsTypedValues(t *testing.T) {
	clitest.StartFakeNode(t).Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		w.Header().Set("X-Cartwheel-Receipt", "replicas=2")
		switch path := r.URL.Path; {
		case strings.Contains(path, "/keys/"):
			w.Header().Set("X-Riak-Vclock", "c1")
			w.Header().Set("Content-Type", "application/riak_counter")
			fmt.Fprint(w, "opaque")
		case strings.HasSuffix(path, "/plain"):
			http.Error(w, "the key is not a counter", http.StatusConflict)
		case strings.HasSuffix(path, "/down"):
			http.Error(w, "R-value unsatisfied: 1/2", http.StatusServiceUnavailable)
		case strings.HasSuffix(path, "/reversed"):
			fmt.Fprint(w, "{\"type\":\"map\",\"value\":{\"a\u202e_set\":[\"\u2066b\u009b\"]}}")
		case strings.Contains(path, "/counters/"):
			fmt.Fprint(w, "9007199254740993")
		default:
			fmt.Fprint(w, `{"type":"set","value":["a"],"context":"c2"}`)
		}
		return true
	}
	clitest.Run(t, "", "get", "b", "k").Expect(t, "a 1.4 counter", 0, "9007199254740993\n")
	clitest.Run(t, "", "get", "b", "k", "--type", "sets", "-v").Expect(t, "a set", 0, `["a"]`+"\n", "context: c2")
	clitest.Run(t, "", "get", "b", "k", "--type", "sets", "--context-only").Expect(t, "the context", 0, "c1\n")
	clitest.Run(t, "", "get", "b", "plain").Expect(t, "a plain value with the content type of a counter", 0, "opaque")
	clitest.Run(t, "", "get", "b", "down").Expect(t, "a missed quorum", 5, "", "R-value unsatisfied")
	clitest.Run(t, "", "get", "b", "reversed", "--type", "maps").Expect(t, "format characters", 0, `{"a\u202e_set":["\u2066b\u009b"]}`+"\n")
	if out := clitest.Run(t, "", "get", "b", "reversed", "--type", "maps", "--json").Stdout; !strings.Contains(out, `"a\u202e_set"`) {
		t.Errorf("--json printed %q", out)
	}
	var got struct {
		Type, DataType, Context string
		Value                   int64
	}
	out := clitest.Run(t, "", "get", "b", "k", "--json").Stdout
	if err := json.Unmarshal([]byte(out), &got); err != nil || got.Type != "default" || got.DataType != "counter" || got.Context != "c1" || got.Value != 1<<53+1 {
		t.Errorf("--json printed %s (%v)", out, err)
	}
}
