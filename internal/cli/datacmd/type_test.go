package datacmd_test

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/clitest"
)

// serveTypes makes the node serve bucket types. types maps each name to the last properties that
// were set.
func serveTypes(f *clitest.FakeNode, types map[string]string) {
	f.Intercept = func(w http.ResponseWriter, r *http.Request, body []byte) bool {
		w.Header().Set("Content-Type", "application/json")
		name, _ := strings.CutPrefix(strings.TrimSuffix(r.URL.Path, "/props"), "/types/")
		switch known, ok := types[name]; {
		case r.URL.Path == "/types":
			names := []string{"default"}
			for name := range types {
				names = append(names, name)
			}
			list, _ := json.Marshal(map[string][]string{"types": names})
			_, _ = w.Write(list)
		case r.Method == http.MethodPut && strings.Contains(string(body), "foo"):
			w.WriteHeader(http.StatusBadRequest)
			_, _ = io.WriteString(w, `{"w":"not_valid_quorum"}`)
		case r.Method == http.MethodPut:
			types[name] = string(body)
			w.WriteHeader(http.StatusNoContent)
		case name == "default" || name == "logs":
			_, _ = io.WriteString(w, `{"props":{"n_val":3,"w":"quorum","big":0,"x":0}}`)
		case ok:
			_, _ = io.WriteString(w, known)
		default:
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, `{"error":"Unknown bucket type: `+name+`"}`)
		}
		return true
	}
}

func TestTypeCommands(t *testing.T) {
	types := map[string]string{"carts": `{"props":{"n_val":3,"allow_mult":true,"w":"quorum"}}`}
	serveTypes(clitest.StartFakeNode(t), types)
	clitest.Run(t, "", "type", "list").Expect(t, "list", 0, "carts\ndefault\n")
	clitest.Run(t, "", "type", "create", "logs").Expect(t, "create", 0, "")
	clitest.Run(t, "", "type", "create", "a/b", `{"props":{"big":12345678901234567890,"x":[1]}}`).Expect(t, "create with properties", 0, "")
	if types["logs"] != `{"props":{}}` || types["a/b"] != `{"props":{"big":12345678901234567890,"x":[1]}}` {
		t.Errorf("created %q", types)
	}
	clitest.Run(t, "", "type", "create", "logs").Expect(t, "create again", 1, "", "exists", "type update")
	clitest.Run(t, "", "type", "create", "default").Expect(t, "create default", 1, "", "exists")
	clitest.Run(t, "", "type", "update", "logs", `{"props":{"n_val":2}}`).Expect(t, "update", 0, "")
	clitest.Run(t, "", "type", "update", "logs", `{"props":{"nval":2}}`).Expect(t, "a typo", 2, "", "unknown property nval; did you mean n_val?")
	clitest.Run(t, "", "type", "update", "nope", `{"props":{"n_val":2}}`).Expect(t, "update of nothing", 3, "", "the bucket type nope does not exist")
	clitest.Run(t, "", "type", "update", "logs", `{"props":{"w":"foo"}}`).Expect(t, "bad value", 1, "", `the property w must be a number of replicas, "one", "quorum" or "all"`)
	clitest.Run(t, "", "type", "show", "carts").Expect(t, "show", 0, "allow_mult  true\nn_val       3\nw           \"quorum\"\n")
	clitest.Run(t, "", "type", "show", "nope").Expect(t, "show of nothing", 3, "", "the bucket type nope does not exist")
	var shown struct{ Props map[string]any }
	if got := clitest.Run(t, "", "type", "show", "carts", "--json"); json.Unmarshal([]byte(got.Stdout), &shown) != nil || shown.Props["n_val"] != 3.0 {
		t.Errorf("show --json: %+v", got)
	}
	var list struct{ Types []string }
	if got := clitest.Run(t, "", "type", "list", "--json"); json.Unmarshal([]byte(got.Stdout), &list) != nil || !slices.Equal(list.Types, []string{"a/b", "carts", "default", "logs"}) {
		t.Errorf("list --json: %+v", got)
	}
}

func TestTypeUsageErrors(t *testing.T) {
	serveTypes(clitest.StartFakeNode(t), map[string]string{})
	for _, args := range [][]string{
		{"type"}, {"type", "nope"}, {"type", "create"}, {"type", "update", "t"}, {"type", "show"}, {"type", "list", "x"},
		{"type", "create", "t", "n_val=3"}, {"type", "create", "t", `{"n_val":3}`}, {"type", "create", "t", `{"props":[]}`},
		{"type", "create", "t", `{"props":{}}{}`}, {"type", "create", "t", `{"props":{},"x":1}`}, {"type", "update", "t", `{}`},
	} {
		if got := clitest.Run(t, "", args...); got.Code != 2 || got.Stderr == "" {
			t.Errorf("%q: %+v", args, got)
		}
	}
}

func TestTypeCreateConsistent(t *testing.T) {
	serveTypes(clitest.StartFakeNode(t), map[string]string{"default": `{"props":{"n_val":3}}`})
	got := clitest.Run(t, "", "type", "create", "locks", "--consistent")
	if got.Expect(t, "create", 0, ""); got.Stderr != "" {
		t.Errorf("the command warned: %s", got.Stderr)
	}
	clitest.Run(t, "", "type", "show", "locks").Expect(t, "show", 0, "consistent  true\n")
	clitest.Run(t, "", "type", "create", "b", "--consistent", "--datatype", "set").Expect(t, "data type", 2, "", "cannot have a data type")
	clitest.Run(t, "", "type", "create", "b", "--consistent", `{"props":{"consistent":false}}`).Expect(t, "contradiction", 2, "", "contradicts")
}

func TestTypeWithDataType(t *testing.T) {
	types := map[string]string{"default": `{"props":{"n_val":3}}`}
	serveTypes(clitest.StartFakeNode(t), types)
	got := clitest.Run(t, "", "type", "create", "visitors", "--datatype", "hll", `{"props":{"hll_precision":12}}`)
	if got.Expect(t, "create", 0, ""); got.Stderr != "" {
		t.Errorf("the command warned: %s", got.Stderr)
	}
	clitest.Run(t, "", "type", "show", "visitors").Expect(t, "show", 0, "datatype       \"hll\"\nhll_precision  12\n")
	clitest.Run(t, "", "type", "create", "a", `{"props":{"hll_precision":12}}`).Expect(t, "plain type", 2, "", "unknown property hll_precision")
	clitest.Run(t, "", "type", "create", "b", "--datatype", "list").Expect(t, "unknown data type", 2, "", "counter, set, gset, map or hll")
	clitest.Run(t, "", "type", "create", "b", "--datatype", "set", `{"props":{"datatype":"map"}}`).Expect(t, "twice", 2, "", "both")
}
