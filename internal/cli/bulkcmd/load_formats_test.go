package bulkcmd_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
)

// load reports the detected format, and accepts flags that select the columns.
func TestLoadCSV(t *testing.T) {
	f := clitest.StartFakeNode(t)
	file := filepath.Join(t.TempDir(), "people.csv")
	if err := os.WriteFile(file, []byte("\uFEFFId;Name;Age\r\n1;Zoë;7\r\n2;\"a;b\";8\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	got := clitest.Run(t, "", "load", "b", file, "--key", "id", "--columns")
	if got.Code != 0 || !strings.HasPrefix(got.Stdout, "stored 2, failed 0 (") || got.Stderr != "reading "+file+" as CSV with semicolons\n" {
		t.Errorf("%+v", got)
	}
	if v := f.Values("/buckets/b/keys/1"); len(v) != 1 || v[0] != `{"Name":"Zoë","Age":"7"}` {
		t.Errorf("stored %q", v)
	}
	got = clitest.Run(t, "", "load", "c", file, "--key", "id", "--value", "name")
	if v := f.Values("/buckets/c/keys/2"); got.Code != 0 || len(v) != 1 || v[0] != "a;b" {
		t.Errorf("%+v, stored %q", got, v)
	}
	// Ambiguous input is rejected before anything is stored.
	puts := len(f.Puts)
	clitest.Run(t, "", "load", file, "b").Expect(t, "swapped arguments", exit.Usage, "", "the file b does not exist, but "+file+" does, so the arguments may be swapped")
	clitest.Run(t, "", "load", "b", file).Expect(t, "no key", exit.Failed, "", "cartwheel: "+file+`: line 1: the header has no "key" column, only "Id", "Name", "Age"; choose the key column, for example with --key Id`)
	clitest.Run(t, "", "load", "b", file, "--columns", "--value", "x").Expect(t, "two ways", exit.Usage, "", "--columns cannot be combined with --value")
	clitest.Run(t, "", "load", "b", file, "--encoding", "x").Expect(t, "no encoding", exit.Failed, "", `unknown encoding "x"`)
	if len(f.Puts) != puts {
		t.Error("something was stored")
	}
}

func TestLoadReportsWhereATruncatedFileEnds(t *testing.T) {
	clitest.StartFakeNode(t)
	got := clitest.Run(t, "key,value\na,1\nb,2\nc,\"3\nd,4\n", "load", "b", "-")
	if got.Code != exit.Failed || !strings.HasPrefix(got.Stdout, "stored 2, failed 0 (") ||
		!strings.HasSuffix(got.Stderr, "cartwheel: standard input, after line 3: the quoted field on line 4, column \"value\", is not closed: a \" is missing, or the file is truncated\n") {
		t.Errorf("%+v", got)
	}
}

func TestLoadKeepsDifferentValues(t *testing.T) {
	f := clitest.StartFakeNode(t)
	for _, step := range []struct {
		rows, totals, problem string
		code                  int
	}{
		{"a,1\nb,2\nb,2\n", "stored 2, failed 0, unchanged 1 (", "an earlier record has the same key", 0},
		{"a,1\nb,2\n", "stored 0, failed 0, unchanged 2 (", "", 0},
		{"a,4\nb,2\nc,3\n", "stored 1, failed 1, unchanged 1 (", `line 2: key "a": the key already has a different value; use --replace`, 1},
		{"d,1\nd,2\n", "stored 1, failed 1 (", "the input has several records with this key", 1},
	} {
		got := clitest.Run(t, "key,value\n"+step.rows, "load", "b", "-")
		if got.Code != step.code || !strings.HasPrefix(got.Stdout, step.totals) || !strings.Contains(got.Stderr, step.problem) {
			t.Errorf("%q: %+v", step.rows, got)
		}
	}

	for _, key := range []string{"a", "d"} {
		if v := f.Values("/buckets/b/keys/" + key); !slices.Equal(v, []string{"1"}) {
			t.Errorf("%s holds %q", key, v)
		}
	}
}

func TestLoadThatMayHaveMissedValuesIsPartial(t *testing.T) {
	f := clitest.StartFakeNode(t)
	f.Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		isList := strings.HasSuffix(r.URL.Path, "/keys")
		if isList && !clitest.RefuseUnlessPartial(w, r) {
			fmt.Fprintf(w, `{"keys":[],%s}`, clitest.Gaps)
		}
		return isList
	}

	got := clitest.Run(t, "key,value\na,1\n", "load", "b", "-")
	if got.Code != exit.Partial || !strings.HasPrefix(got.Stdout, "stored 1, failed 0") || !strings.Contains(got.Stderr, "n3 is down") {
		t.Errorf("%+v", got)
	}
}

// With --replace, only the last of several records with the same key is kept.
func TestLoadReplaceKeepsTheLastRecord(t *testing.T) {
	f := clitest.StartFakeNode(t)
	var in strings.Builder
	for i := range 300 {
		fmt.Fprintf(&in, "{\"key\":\"k%d\",\"value\":\"%d\"}\n", i%3, i)
	}
	if got := clitest.Run(t, in.String(), "load", "b", "-", "--replace"); got.Code != 0 || !strings.HasPrefix(got.Stdout, "stored 300, ") {
		t.Errorf("%+v", got)
	}
	for i := range 3 {
		if v := f.Values(fmt.Sprintf("/buckets/b/keys/k%d", i)); len(v) != 1 || v[0] != fmt.Sprint(297+i) {
			t.Errorf("k%d holds %q", i, v)
		}
	}
}

// An exported record replaces the exported value, but not a value that was written later.
func TestLoadUsesContexts(t *testing.T) {
	f := clitest.StartFakeNode(t)
	for _, k := range []string{"same", "changed"} {
		clitest.Run(t, "", "put", "b", k, "old")
	}
	context := f.Objects["/buckets/b/keys/same"].Context
	clitest.Run(t, "", "put", "b", "changed", "newer", "--context", context)
	line := `{"key":"%s","context":"` + context + `","value":"loaded"}` + "\n"
	got := clitest.Run(t, fmt.Sprintf(line+line, "same", "changed"), "load", "b", "-")
	if v := f.Values("/buckets/b/keys/same"); got.Code != exit.Failed || !slices.Equal(v, []string{"loaded"}) {
		t.Errorf("%+v, %q", got, v)
	}
	if v := f.Values("/buckets/b/keys/changed"); !slices.Equal(v, []string{"newer"}) {
		t.Errorf("%q", v)
	}
}

// The contexts of a file may belong to another cluster, so load never sends them.
func TestLoadWithForeignContexts(t *testing.T) {
	f := clitest.StartFakeNode(t)
	refused := 0
	f.Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		foreign := r.Header.Get("X-Riak-Vclock") == "foreign"
		if foreign {
			refused++
			w.Header().Set("X-Cartwheel-Error-Code", "invalid_context")
			w.WriteHeader(http.StatusBadRequest)
			_, _ = io.WriteString(w, "X-Riak-Vclock belongs to another key or another cluster; read this key and send back its own")
		}
		return foreign
	}
	var in strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&in, "{\"key\":\"k%d\",\"context\":\"foreign\",\"value\":\"v\"}\n", i)
	}
	if got := clitest.Run(t, in.String(), "load", "b", "-", "--clients", "1"); got.Code != 0 || !strings.HasPrefix(got.Stdout, "stored 1000, ") || refused != 0 {
		t.Errorf("%+v, %d refused", got, refused)
	}
}

// Exported siblings are stored as siblings. They are rejected if the bucket would keep only the
// last one.
func TestLoadSiblings(t *testing.T) {
	f := clitest.StartFakeNode(t)
	many := true
	f.Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		props := strings.HasSuffix(r.URL.Path, "/props")
		if props {
			_, _ = fmt.Fprintf(w, `{"props":{"allow_mult":%v,"last_write_wins":false}}`, many)
		}
		return props
	}
	in := `{"key":"k","siblings":[{"value":"x"},{"value":"y"}]}` + "\n" + `{"key":"l","value":"z"}`
	for _, flags := range [][]string{nil, {"--replace"}} {
		got := clitest.Run(t, in, append([]string{"load", "b", "-"}, flags...)...)
		if v := f.Values("/buckets/b/keys/k"); got.Code != 0 || !strings.HasPrefix(got.Stdout, "stored 2, ") || !slices.Equal(v, []string{"x", "y"}) {
			t.Errorf("%q: %+v, %q", flags, got, v)
		}
	}
	many = false
	got := clitest.Run(t, in, "load", "c", "-")
	if v := f.Values("/buckets/c/keys/k"); got.Code != exit.Failed || len(v) != 0 || !strings.HasPrefix(got.Stderr, `line 1: key "k": the key has siblings, but this bucket keeps only one value`) {
		t.Errorf("%+v, %q", got, v)
	}
}

func TestLoadTSVWithLiteralQuotes(t *testing.T) {
	f := clitest.StartFakeNode(t)
	const file = "key\tvalue\na\t\"open\nb\t2\nc\t5\"\nd\t4\n"

	got := clitest.Run(t, file, "load", "merged", "-")
	namesCause := strings.Contains(got.Stderr, "lines 2 to 4: a quotation mark starts a field with tabs and line breaks")
	if got.Code != exit.Failed || !namesCause || len(f.Values("/buckets/merged/keys/a")) > 0 {
		t.Errorf("without the flag: %+v", got)
	}

	got = clitest.Run(t, file, "load", "quoted", "-", "--literal-quotes=false")
	if got.Code != exit.OK || !slices.Equal(f.Values("/buckets/quoted/keys/a"), []string{"open\nb\t2\nc\t5"}) {
		t.Errorf("with confirmed quoting: %+v", got)
	}

	got = clitest.Run(t, file, "load", "b", "-", "--literal-quotes")
	values := f.Values("/buckets/b/keys/a")
	if !strings.HasPrefix(got.Stdout, "stored 4, failed 0") || !slices.Equal(values, []string{`"open`}) {
		t.Errorf("with the flag: %+v, stored %q", got, values)
	}

	clitest.Run(t, "[]", "load", "b", "-", "--literal-quotes").Expect(t, "JSON", exit.Failed, "", "applies only to CSV and TSV")
}

func TestLoadOfAnIncompleteInputIsPartial(t *testing.T) {
	f := clitest.StartFakeNode(t)
	const record, failure = `{"key":"a","value":"1"}` + "\n", `{"error":"the node is down"}` + "\n"

	got := clitest.Run(t, record+failure, "load", "b", "-")
	isStored := strings.HasPrefix(got.Stdout, "stored 1, failed 0") && slices.Equal(f.Values("/buckets/b/keys/a"), []string{"1"})
	if got.Code != exit.Partial || !isStored || !strings.Contains(got.Stderr, "the node is down") {
		t.Errorf("%+v", got)
	}

	got = clitest.Run(t, record+"{}\n"+failure, "load", "c", "-")
	if got.Code != exit.Failed || !strings.Contains(got.Stderr, "the input is incomplete") {
		t.Errorf("with an invalid record: %+v", got)
	}
}
