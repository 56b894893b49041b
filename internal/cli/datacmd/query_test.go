package datacmd_test

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/model/crdt"
	"cartwheel/internal/testkit/clitest"
	"cartwheel/vclock"
)

func TestQueryAndIndexCommands(t *testing.T) {
	clitest.StartFakeNode(t).Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		switch r.URL.Path {
		case "/buckets/b/index/n_int/-5/-1", "/buckets/b/keys":
			_, _ = io.WriteString(w, `{"objects":[{"term":"-2","key":"k%1B","status":200,"context":"c","value":"a\nb"}]}`)
		case "/buckets/b/index":
			_, _ = io.WriteString(w, `{"indexes":{"n_int":{"from":"/n","state":"building","done":0.4}}}`)
		case "/buckets/b/index/n_int/1/1":
			http.Error(w, "index n_int is being built: 40%", http.StatusServiceUnavailable)
		default:
			return false
		}
		return true
	}
	clitest.Run(t, "", "query", "b", "n_int", "-5", "-1", "--values", "--terms").Expect(t, "a negative range", 0, "-2\tk\\x1b\ta\\nb\n")
	clitest.Run(t, "", "keys", "b", "--values", "--json").Expect(t, "a list with values", 0,
		"{\"objects\": [\n  "+`{"key":"k\u001b","context":"c","values":[{"vtag":"","content_type":"","deleted":false,"value":"a\nb"}]}`+"\n]}\n")
	clitest.Run(t, "", "query", "b", "n_int", "1").Expect(t, "a query during a build", exit.Quorum, "", "is being built: 40%")
	clitest.Run(t, "", "index", "list", "b").Expect(t, "the indexes", 0, "NAME   POINTERS  STATE\nn_int  /n        building, 40%\n")
}

func TestIndexAdvice(t *testing.T) {
	clitest.StartFakeNode(t).Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		switch path := r.URL.Path; {
		case path == "/buckets/counted/index" && r.URL.Query().Has("count_terms"):
			_, _ = io.WriteString(w, `{"indexes":{"city_bin":{"from":"/c","state":"ready","count":{"values":9,"with_terms":2,"problem":"a reason"}}}}`)
		case r.Method == http.MethodPut:
			w.WriteHeader(http.StatusNoContent)
		case strings.HasSuffix(path, "/index"):
			_, _ = io.WriteString(w, `{"indexes":{"city_bin":{"from":"/c","state":"ready","inherited":true,"unreachable":["n3"]}}}`)
		case strings.HasSuffix(path, "/props"):
			_, _ = io.WriteString(w, `{"props":{}}`)
		case strings.Contains(path, "_num/"):
			w.Header().Set("X-Cartwheel-Error-Code", "unknown_index")
			http.Error(w, `the bucket does not declare the index "n_num"; add the index to the bucket property "indexes"`, http.StatusBadRequest)
		case strings.HasSuffix(path, "/hit"):
			_, _ = io.WriteString(w, `{"keys":["a%0Ab"]}`)
		default:
			w.Header().Set("X-Cartwheel-Warning", "Did you mean city_bin?")
			_, _ = io.WriteString(w, `{"keys":[]}`)
		}
		return true
	}
	run := func(args string) clitest.Result { return clitest.Run(t, "", strings.Fields(args)...) }
	run("query b cty_bin x").Expect(t, "a misspelled name", 0, "", "Did you mean city_bin?")
	run("index add counted city_bin /c").Expect(t, "a new index", 0,
		"the index city_bin of the bucket counted is ready\nvalues with terms: 2 of 9 sampled\n", "city_bin omits values: a reason", "unreachable members: n3")
	run("index list counted").Expect(t, "counts", 0,
		"NAME      POINTERS  STATE  VALUES WITH TERMS\ncity_bin  /c        ready  2 of 9 sampled\n", "city_bin omits values: a reason")
	run("query b header_bin hit").Expect(t, "an exact key for a program, and no hint", 0, "a\nb\n")
	if got := run("query b n_num 1"); got.Code == 0 || !strings.Contains(got.Stderr, "cartwheel index add") || strings.Contains(got.Stderr, "property") {
		t.Errorf("an undeclared _num field: %+v", got)
	}
	run("index drop b city_bin").Expect(t, "an inherited index", exit.NotFound, "", "--all-buckets")
	if got := run("index drop b other_bin"); got.Code != exit.NotFound || strings.Contains(got.Stderr, "--all-buckets") {
		t.Errorf("an unknown index: %+v", got)
	}
	const header, warning = "NAME      POINTERS  STATE\n", "unreachable members: n3"
	run("index list b").Expect(t, "a bucket", exit.Partial, header+"city_bin  /c        ready (inherited from the bucket type)\n", warning)
	run("index list --all-buckets").Expect(t, "a type", exit.Partial, header+"city_bin  /c        ready\n", warning)
	if got := run("index list b --json"); !strings.Contains(got.Stdout, `"inherited": true`) || !strings.Contains(got.Stdout, `"n3"`) {
		t.Errorf("--json: %+v", got)
	}
}

func TestValuesShowTheNumberOfAnOrdinaryCounter(t *testing.T) {
	record, _, err := crdt.Apply(vclock.Record{}, &crdt.Update{Operation: crdt.Increment(3)},
		crdt.Replica{Actors: vclock.NewActors(1), Time: 1, Now: time.Now(), MaxBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	counter := fmt.Sprintf(`{"key":"c","status":200,"content_type":"application/riak_counter","base64":%q}`,
		base64.StdEncoding.EncodeToString(record.Object.Siblings[0].Value))
	const plain = `{"key":"p","status":200,"content_type":"application/riak_counter","value":"text"}`
	clitest.StartFakeNode(t).Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		format := `{"objects":[%s,%s]}`
		if strings.HasSuffix(r.URL.Path, "/changes") {
			format = `%s %s {"cursor":"c1","caught_up":true}`
		}
		_, _ = fmt.Fprintf(w, format, counter, plain)
		return true
	}
	clitest.Run(t, "", "keys", "b", "--values").Expect(t, "keys", 0, "c\t3\np\ttext\n")
	clitest.Run(t, "", "query", "b", "$key", "a", "z", "--values").Expect(t, "query", 0, "c\t3\np\ttext\n")
	clitest.Run(t, "", "watch", "b", "--values", "--follow=false").Expect(t, "watch", 0, "put\tc\t3\nput\tp\ttext\n")
}

func TestPartialQueryNamesTheGapsOfAllPages(t *testing.T) {
	clitest.StartFakeNode(t).Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		switch {
		case r.FormValue("partial") != "true":
			http.Error(w, "the query cannot be complete at the moment", http.StatusServiceUnavailable)
		case r.FormValue("continuation") == "":
			_, _ = io.WriteString(w, `{"keys":["a"],"gaps":[{"partition":5,"reason":"x"},{"partition":7,"reason":"x"}],"continuation":"c"}`)
		default:
			_, _ = io.WriteString(w, `{"keys":[],"gaps":[{"partition":2,"reason":"x"},{"partition":5,"reason":"x"}]}`)
		}
		return true
	}
	run := func(flags string) clitest.Result {
		return clitest.Run(t, "", strings.Fields("query b f_bin t "+flags)...)
	}
	run("").Expect(t, "without the flag", exit.Quorum, "", "cannot be complete")
	run("--partial").Expect(t, "two pages", exit.Partial, "a\n", "gap in partitions 2, 5, 7: x\n", "cartwheel: the results are partial")
	run("--partial --limit 1 --json").Expect(t, "a limit", exit.Partial,
		"{\"hits\": [\n  "+`{"term":"","key":"a"}`+"\n]}\n", "gap in partitions 5, 7: x\n")
}
