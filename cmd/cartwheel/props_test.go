package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"cartwheel/internal/testkit/rawhttp"
)

// propsServer answers for the properties of any bucket or type, and keeps what it was last sent.
func propsServer(t *testing.T) (last *string) {
	last = new(string)
	srv := httptest.NewServer(rawhttp.AsNode(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch {
		case r.URL.Path == "/types":
			_, _ = io.WriteString(w, `{"types":["default","t"]}`)
		case r.Method == http.MethodGet && r.URL.Query().Has("buckets"):
			_, _ = io.WriteString(w, `{"buckets":["fig","fruit"]}{"buckets":[]}`)
		case r.Method == http.MethodGet && r.URL.Path == "/cluster":
			_, _ = io.WriteString(w, wellStatus)
		case r.Method == http.MethodGet && r.URL.Query().Has("keys"):
			_, _ = io.WriteString(w, `{"keys":["apple","a%1B"]}{"keys":[]}`)
		case r.Method == http.MethodGet:
			_, _ = io.WriteString(w, `{"props":{"allow_mult":true,"n_val":3,"w":"quorum"}}`)
		default:
			body, _ := io.ReadAll(r.Body)
			*last = r.Method + " " + r.URL.Path + " " + string(body)
			w.WriteHeader(http.StatusNoContent)
		}
	}))
	t.Cleanup(srv.Close)
	t.Setenv(endpointVariable, srv.URL)
	return last
}

func TestProps(t *testing.T) {
	last := propsServer(t)
	cartwheel(t, "", "props", "b").expect(t, "show", 0, "allow_mult  true\nn_val       3\nw           \"quorum\"\n")
	var shown struct{ Props map[string]any }
	if got := cartwheel(t, "", "props", "b", "--json"); json.Unmarshal([]byte(got.stdout), &shown) != nil || len(shown.Props) != 3 {
		t.Errorf("%+v", got)
	}
	for _, tc := range []struct{ args, want string }{
		{"b allow_mult=false w=all", `PUT /buckets/b/props {"props":{"allow_mult":false,"w":"all"}}`},
		{"b n_val=5 --type t", `PUT /types/t/buckets/b/props {"props":{"n_val":5}}`},
		{`b w="one"`, `PUT /buckets/b/props {"props":{"w":"one"}}`},
		{"b --reset", "DELETE /buckets/b/props "},
	} {
		cartwheel(t, "", append([]string{"props"}, strings.Fields(tc.args)...)...).expect(t, tc.args, 0, "")
		if *last != tc.want {
			t.Errorf("%s: sent %s, want %s", tc.args, *last, tc.want)
		}
	}
	*last = ""
	cartwheel(t, "", "props", "b", "w=1", "alow-mult=false").expect(t, "typo", exitUsage, "", "unknown property alow-mult; did you mean allow_mult?")
	cartwheel(t, "", "props", "b", "colour=red").expect(t, "unknown", exitUsage, "", "unknown property colour", "to list the properties")
	if *last != "" {
		t.Errorf("beside a typo this was changed: %s", *last)
	}
	cartwheel(t, "", "type", "create", "new", `{"props":{"n_vall":1}}`).expect(t, "type", 0, "", "n_vall was stored but has no effect; did you mean n_val?")
}

func TestCompletion(t *testing.T) {
	propsServer(t)
	for args, want := range map[string]string{
		"get f": "fig fruit", "get fr": "fruit", "get fruit ": "apple", "get fruit apple ": "", "props fruit w": "w=", "props fruit w=1 n": "n_val=",
		"type show ": "default t", "keys --type ": "default t", "chaos kill ": "n1", "chaos cut n1 ": "n1", "status ": "", "stat": "status", "serve ": "",
	} {
		words := strings.Split(args, " ")
		got := cartwheel(t, "", append([]string{"__complete"}, words...)...)
		list, _, _ := strings.Cut(got.stdout, ":")
		var names []string
		for line := range strings.Lines(list) {
			name, _, _ := strings.Cut(strings.TrimSpace(line), "\t")
			names = append(names, name)
		}
		if strings.Join(names, " ") != want {
			t.Errorf("%q completes to %q, want %q", args, names, want)
		}
	}
	t.Setenv(endpointVariable, nobody(t))
	if got := cartwheel(t, "", "__complete", "get", ""); got.code != 0 || !strings.HasPrefix(got.stdout, ":4") {
		t.Errorf("without a node: %+v", got)
	}
}

func TestPropsSuggestsTheRealName(t *testing.T) {
	startAnswering(t, "/buckets/b/props", `{"props":{"n_val":3,"r":"quorum","w":"quorum","pw":0,"sloppy_quorum":true}}`)
	for given, want := range map[string]string{"n": "n_val", "N": "n_val", "W": "w", "PW": "pw", "sloppy": "sloppy_quorum"} {
		cartwheel(t, "", "props", "b", given+"=1").expect(t, given, exitUsage, "", "unknown property "+given+"; did you mean "+want+"?")
	}
}

func TestPropsShowsWhetherDWIsSet(t *testing.T) {
	for follows, want := range map[string]string{"true": "not set (the smaller of w and quorum)", "false": `"quorum"`} {
		startAnswering(t, "/buckets/b/props", `{"props":{"dw":"quorum","dw_follows_w":`+follows+`}}`)
		cartwheel(t, "", "props", "b").expect(t, follows, exitDone, "dw            "+want+"\ndw_follows_w  "+follows+"\n")
		if got := cartwheel(t, "", "props", "b", "--json"); !strings.Contains(got.stdout, `"dw": "quorum"`) {
			t.Errorf("--json: %+v", got)
		}
	}
}

func TestPropsWarnsOfAQuorumAboveN(t *testing.T) {
	propsServer(t)
	for args, wantWarning := range map[string]bool{"w=9": true, "w=3": false, "w=all": false, "w=5 n_val=5": false} {
		got := cartwheel(t, "", append([]string{"props", "b"}, strings.Fields(args)...)...)
		if got.code != 0 || strings.Contains(got.stderr, "is larger than the bucket's n_val=3") != wantWarning {
			t.Errorf("%s: %+v, want a warning: %t", args, got, wantWarning)
		}
	}
}
