package datacmd_test

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
)

func TestPutGetDelete(t *testing.T) {
	f := clitest.StartFakeNode(t)
	clitest.Run(t, "", "get", "b", "k").Expect(t, "get of nothing", 3, "", "b/k was not found")
	clitest.Run(t, "", "put", "b", "k", "one").Expect(t, "put", 0, "")
	clitest.Run(t, "", "get", "b", "k").Expect(t, "get", 0, "one")
	clitest.Run(t, "", "get", "b", "k", "--context-only").Expect(t, "context", 0, "c\n")
	clitest.Run(t, "", "put", "b", "k", "two", "--context", "c\n", "-v").Expect(t, "put with context", 0, clitest.FakeReceipt+"\n")
	clitest.Run(t, "", "get", "b", "k", "-v").Expect(t, "verbose get", 0, "two", "context: cc", "receipt: "+clitest.FakeReceipt)
	clitest.Run(t, "", "put", "b", "k", "three", "--replace=false").Expect(t, "put of a sibling", 0, "")
	if got := f.Values("/buckets/b/keys/k"); strings.Join(got, " ") != "two three" {
		t.Errorf("the key holds %q", got)
	}
	clitest.Run(t, "", "put", "b", "k", "four").Expect(t, "put without a context", 0, "")
	clitest.Run(t, "", "get", "b", "k").Expect(t, "get of the replacement", 0, "four")
	clitest.Run(t, "", "delete", "b", "k", "--context", "cccc", "--verbose").Expect(t, "delete", 0, clitest.FakeReceipt+"\n")
	clitest.Run(t, "", "get", "b", "k").Expect(t, "get of deleted", 3, "", "b/k was deleted")
	clitest.Run(t, "", "get", "b", "k", "--context-only").Expect(t, "context of deleted", 3, "ccccd\n", "deleted")
	clitest.Run(t, "", "get", "b", "never", "--context-only").Expect(t, "context of nothing", 3, "", "not found")
	clitest.Run(t, "", "delete", "b", "k").Expect(t, "delete again", 3, "", "cartwheel: nothing to delete: b/k was already deleted\n")
	clitest.Run(t, "", "delete", "b", "never").Expect(t, "delete of nothing", 3, "", "cartwheel: nothing to delete: b/never was not found\n")
	clitest.Run(t, "", "put", "b", "k", "", "--type", "carts", "--content-type", "text/plain").Expect(t, "empty value, own type", 0, "")
	clitest.Run(t, "", "get", "b", "k", "--type=carts").Expect(t, "empty value", 0, "")
}

func TestPutRefusesAMistakenValue(t *testing.T) {
	clitest.StartFakeNode(t)
	clitest.Run(t, "", "put", "b", "k", "kept").Expect(t, "put", 0, "")

	clitest.Run(t, "", "put", "b", "k").Expect(t, "a failed pipe", 2, "", "--content-type text/plain")
	clitest.Run(t, "\n", "put", "b", "k").Expect(t, "the echo of an unset variable", 2, "", "--content-type text/plain")
	clitest.Run(t, "", "put", "b", "k", "").Expect(t, "an unset variable", 2, "", "--content-type text/plain")
	clitest.Run(t, "\n", "put", "b", "k", "--content-type", "application/json").Expect(t, "blank JSON", 2, "", "is empty")
	clitest.Run(t, "", "put", "b", "k", "@file").Expect(t, "a file as in curl", 2, "", "< FILE")
	clitest.Run(t, "", "get", "b", "k").Expect(t, "get", 0, "kept")

	clitest.Run(t, "", "put", "b", "handle", "--", "@name").Expect(t, "text with @", 0, "")
	clitest.Run(t, "", "get", "b", "handle").Expect(t, "get", 0, "@name")
}

// Values from standard input are stored byte for byte.
func TestPutFromStandardInput(t *testing.T) {
	clitest.StartFakeNode(t)
	value := "a\r\n\x00\xff\n"
	clitest.Run(t, value, "put", "b", "k1").Expect(t, "no VALUE", 0, "")
	clitest.Run(t, value, "put", "b", "k2", "-").Expect(t, "dash", 0, "")
	for _, key := range []string{"k1", "k2"} {
		clitest.Run(t, "", "get", "b", key).Expect(t, key, 0, value)
	}
	clitest.Run(t, "", "put", "b", "k3", "--", "-v").Expect(t, "value with a dash", 0, "")
	clitest.Run(t, "", "get", "b", "k3").Expect(t, "value with a dash", 0, "-v")
}

func TestPutSendsItsFlags(t *testing.T) {
	f := clitest.StartFakeNode(t)
	args := "put b k v --w 2 --pw=quorum --dw one --node-confirms 3 --timeout 750ms --meta color=red --meta size=a=b --content-encoding gzip"
	clitest.Run(t, "", strings.Fields(args)...).Expect(t, args, 0, "")
	r := f.Puts[0]
	if got, want := r.URL.RawQuery, "dw=one&node_confirms=3&pw=quorum&timeout=750&w=2"; got != want {
		t.Errorf("query %s, want %s", got, want)
	}
	for name, want := range map[string]string{
		"Content-Type": "text/plain; charset=utf-8", "Content-Encoding": "gzip", "X-Riak-Meta-Color": "red", "X-Riak-Meta-Size": "a=b",
	} {
		if got := r.Header.Get(name); got != want {
			t.Errorf("header %s: %q, want %q", name, got, want)
		}
	}
	clitest.Run(t, "v", "put", "b", "k")
	clitest.Run(t, "", "put", "b", "k", "\xff")
	clitest.Run(t, "", "put", "b", "k", "v", "--content-type", "a/b")
	for i, want := range []string{"application/octet-stream", "application/octet-stream", "a/b"} {
		if got := f.Puts[i+1].Header.Get("Content-Type"); got != want {
			t.Errorf("content type of put %d: %q, want %q", i+1, got, want)
		}
	}
}

func TestGetPrintsSiblings(t *testing.T) {
	clitest.StartFakeNode(t)
	for _, v := range []string{"one\n", "two", ""} {
		clitest.Run(t, v, "put", "b", "k", "--content-type", "text/plain", "--replace=false")
	}
	want := "--- sibling 1 of 3: vtag=v1 content-type=\"text/plain\" bytes=4\none\n" +
		"--- sibling 2 of 3: vtag=v2 content-type=\"text/plain\" bytes=3\ntwo\n" +
		"--- sibling 3 of 3: vtag=v3 content-type=\"text/plain\" bytes=0\n"
	clitest.Run(t, "", "get", "b", "k").Expect(t, "get", 4, want, "context: ccc\n", "siblings")
	clitest.Run(t, "", "get", "b", "k", "--vtag", "v2").Expect(t, "one of them", 0, "two")
	clitest.Run(t, "", "get", "b", "k", "--vtag", "v9").Expect(t, "none of them", 3, "", "b/k was")
	got := clitest.Run(t, "", "get", "b", "k", "--context-only")
	if got.Stdout != "ccc\n" {
		t.Errorf("context: %+v", got)
	}
}

func TestGetJSON(t *testing.T) {
	clitest.StartFakeNode(t)
	clitest.Run(t, "<text>", "put", "b", "k", "--content-type", "text/plain", "--meta", "a=b")
	clitest.Run(t, "\xff\x00", "put", "b", "k", "--replace=false")
	got := clitest.Run(t, "", "get", "b", "k", "--json")
	var o struct {
		Type, Bucket, Key, Context string
		Deleted, Siblings          bool
		Receipt                    map[string]string
		Values                     []struct {
			Value       *string
			ValueBase64 *string `json:"value_base64"`
		}
	}
	if err := json.Unmarshal([]byte(got.Stdout), &o); err != nil || got.Code != exit.Siblings {
		t.Fatalf("%+v: %v", got, err)
	}
	if o.Type != "default" || o.Bucket != "b" || o.Key != "k" || o.Context != "cc" || !o.Siblings || o.Deleted ||
		len(o.Values) != 2 || o.Receipt["ring"] != "17" || o.Receipt["replicas"] != "2" {
		t.Errorf("got %s", got.Stdout)
	}
	if v := o.Values[0]; v.Value == nil || *v.Value != "<text>" || v.ValueBase64 != nil || !strings.Contains(got.Stdout, `"<text>"`) {
		t.Errorf("first value: %s", got.Stdout)
	}
	if v := o.Values[1]; v.ValueBase64 == nil || *v.ValueBase64 != "/wA=" || v.Value != nil {
		t.Errorf("second value: %s", got.Stdout)
	}
	clitest.Run(t, "", "delete", "b", "k")
	got = clitest.Run(t, "", "get", "b", "k", "--json")
	if err := json.Unmarshal([]byte(got.Stdout), &o); err != nil || got.Code != exit.NotFound || !o.Deleted || o.Context != "ccd" || len(o.Values) != 0 {
		t.Errorf("deleted: %+v, %v", got, err)
	}
}

func TestFailuresHaveExitCodesAndAdvice(t *testing.T) {
	f := clitest.StartFakeNode(t)
	for name, tc := range map[string]struct {
		status int
		body   string
		code   int
		words  []string
	}{
		"quorum":    {503, "W-value unsatisfied: 1/2\nThe write may still become visible.\n", 5, []string{"quorum not reached: W-value unsatisfied: 1/2", "cartwheel status"}},
		"overload":  {503, "the node is overloaded\n", 5, []string{"cartwheel: the node is overloaded; "}},
		"refused":   {400, "Bad timeout value \"abc\"\n", 1, []string{`the node rejected the request: Bad timeout value "abc"`}},
		"too large": {413, "the value is larger than 1048576 bytes\n", 1, []string{"the node rejected the request: the value is larger"}},
		"broken":    {500, "Error:\nboom\n", 1, []string{"status 500", "boom", "log"}},
		"type":      {404, "Unknown bucket type: T", 3, []string{"the node rejected the request: Unknown bucket type: T"}},
		"other":     {404, "", 1, []string{"check that this address is a Cartwheel node"}},
	} {
		f.Intercept = func(w http.ResponseWriter, _ *http.Request, _ []byte) bool {
			w.Header().Set("Retry-After", "2")
			w.WriteHeader(tc.status)
			_, _ = io.WriteString(w, tc.body)
			return true
		}
		clitest.Run(t, "", "get", "b", "k").Expect(t, name+" get", tc.code, "", tc.words...)
		clitest.Run(t, "", "put", "b", "k", "v").Expect(t, name+" put", tc.code, "", tc.words...)
		clitest.Run(t, "", "delete", "b", "k").Expect(t, name+" delete", tc.code, "", tc.words...)
		if put := clitest.Run(t, "", "put", "b", "k", "v"); strings.Contains(put.Stderr, "may still become visible") != (name == "quorum") {
			t.Errorf("%s: %s", name, put.Stderr)
		}
		stderr := clitest.Run(t, "", "get", "b", "k").Stderr
		if name == "quorum" { // the node's remark follows once, on an indented line
			stderr = strings.TrimSuffix(stderr, "  The write may still become visible.\n")
		}
		if strings.Contains(stderr, "visible") {
			t.Errorf("%s: the server's remark is repeated", name)
		}
		if n := strings.Count(stderr, "\n"); n != 1 {
			t.Errorf("%s: the error has %d lines, want 1", name, n)
		}
	}
	t.Setenv(config.EndpointVariable, clitest.RefusingAddress(t)+","+clitest.RefusingAddress(t))
	clitest.Run(t, "", "put", "b", "k", "v").Expect(t, "no node", 1, "", "no node responded", "refused", `"cartwheel dev"`, "--endpoint")
}

// If a write may have been stored, the error includes the request id for a safe retry.
func TestFailedWritesPrintTheirRequestID(t *testing.T) {
	f := clitest.StartFakeNode(t)
	var sent []string
	refused := func(text string) func(http.ResponseWriter, *http.Request, []byte) bool {
		return func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
			sent = append(sent, r.Header.Get("X-Cartwheel-Request-Id"))
			if text == "" {
				panic(http.ErrAbortHandler)
			}
			w.Header().Set("Retry-After", "2")
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = io.WriteString(w, text)
			return true
		}
	}
	const id = "00112233445566778899aabbccddeeff"
	put, remove := []string{"put", "b", "k", "v"}, []string{"delete", "b", "k"}
	for _, args := range [][]string{put, remove} {
		for text, tc := range map[string]struct {
			code int
			says string
		}{
			"":                           {exit.Failed, "so the write may or may not have been stored; "},
			"W-value unsatisfied: 1/2\n": {exit.Quorum, "quorum not reached: W-value unsatisfied: 1/2; check \"cartwheel status\", or "},
		} {
			f.Mu.Lock() // a handler whose connection broke may still be running
			f.Intercept, sent = refused(text), nil
			f.Mu.Unlock()
			clitest.Run(t, "", append(args, "--request-id", id)...).Expect(t, args[0]+" "+text, tc.code, "", tc.says+"retry safely with --request-id "+id+"\n")
			got := clitest.Run(t, "", args...)
			f.Mu.Lock()
			ids := sent
			f.Mu.Unlock()
			got.Expect(t, args[0]+" "+text, tc.code, "", "retry safely with --request-id "+ids[len(ids)-1]+"\n")
			if ids[0] != id || ids[len(ids)-1] == id {
				t.Errorf("%v: the request ids are %q", args, ids)
			}
		}
	}
	f.Mu.Lock()
	f.Intercept = refused("R-value unsatisfied: 1/2\n")
	f.Mu.Unlock()
	clitest.Run(t, "", "get", "b", "k").Expect(t, "get", exit.Quorum, "", "try again in 2s, or check \"cartwheel status\"\n")
}

// A node that rejects the retry does not know about the first attempt, whose response was lost.
func TestRejectedRetryLeavesTheOutcomeUnknown(t *testing.T) {
	f := clitest.StartFakeNode(t)
	attempts := 0
	f.Intercept = func(w http.ResponseWriter, _ *http.Request, _ []byte) bool {
		if attempts++; attempts%2 == 1 {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(http.StatusNotFound)
		_, _ = io.WriteString(w, "Unknown bucket type: t")
		return true
	}
	for _, args := range []string{"put b k v", "delete b k"} {
		clitest.Run(t, "", strings.Fields(args)...).Expect(t, args, exit.Failed, "", "Unknown bucket type: t", "may or may not have been stored; retry safely with --request-id ")
	}
}

// The errors of the individual replicas are printed on separate lines below the message.
func TestQuorumErrorListsReplicaErrors(t *testing.T) {
	f := clitest.StartFakeNode(t)
	text := "R-value unsatisfied: 1/2\nBecause: transport: peer unreachable: 127.0.0.1:1\nBecause: the disk is full\n"
	f.Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		if strings.Contains(r.URL.Path, "/cluster") {
			return false
		}
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = io.WriteString(w, text)
		return true
	}
	const reasons = "\n  Because: peer unreachable: 127.0.0.1:1\n  Because: the disk is full\n"
	clitest.Run(t, "", "get", "b", "k").Expect(t, "get", exit.Quorum, "",
		"cartwheel: quorum not reached: R-value unsatisfied: 1/2; try again, or check \"cartwheel status\""+reasons)
	got := clitest.Run(t, `{"key":"k","value":"v"}`, "load", "b", "-", "--retry-for", "1ms")
	if !strings.Contains(got.Stderr, "line 1: key \"k\": quorum not reached: R-value unsatisfied: 1/2; try again, or check \"cartwheel status\""+reasons) ||
		!strings.HasSuffix(got.Stderr, "check \"cartwheel status\"\n") {
		t.Errorf("load: %s", got.Stderr)
	}
}

// A node without a ring has not contacted any replica.
func TestNodeNotReadyIsNotAQuorumError(t *testing.T) {
	f := clitest.StartFakeNode(t)
	const text = "this node is not ready: it has no ring yet; wait until /readyz answers 200"
	f.Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		body := text + "\n"
		if strings.HasPrefix(r.URL.Path, "/cluster") {
			w.Header().Set("Content-Type", "application/json")
			body = `{"error":"` + text + `"}`
		}
		w.Header().Set("X-Cartwheel-Error-Code", "not_ready")
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = io.WriteString(w, body)
		return true
	}
	for _, args := range []string{"get b k", "put b k v", "delete b k", "explain b k"} {
		clitest.Run(t, "", strings.Fields(args)...).Expect(t, args, exit.Failed, "", "cartwheel: this node is not ready: it has no ring yet; wait until /readyz answers 200\n")
	}
}

// An unset variable must not turn a request into one for other values, another bucket type or another field.
func TestEmptyFlagsAndArgumentsSendNothing(t *testing.T) {
	clitest.StartFakeNode(t).Intercept = func(_ http.ResponseWriter, r *http.Request, _ []byte) bool {
		t.Errorf("the command has sent %s %s", r.Method, r.URL)
		return false
	}

	for line, want := range map[string]string{
		"put|b|k|v|--context|":      "--context is empty",
		"put|b|k|v|--context|\n":    "--context is empty",
		"put|b|k|v|--type|":         "--type is empty",
		"put|b||v":                  "argument 2 is empty",
		"delete|b|k|--context|":     "--context is empty",
		"delete|b|k|--context|\n":   "--context is empty",
		"incr|b|k|--type|":          "--type is empty",
		"index|add|b|name_bin|":     "argument 3 is empty",
		"index|add||name_bin|/name": "argument 1 is empty",
		"query|b|name_bin|a|":       "argument 4 is empty",
	} {
		clitest.Run(t, "", strings.Split(line, "|")...).Expect(t, line, exit.Usage, "", want)
	}
}
