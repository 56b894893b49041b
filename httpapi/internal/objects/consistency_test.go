package objects_test

import (
	"strings"
	"testing"

	. "cartwheel/internal/testkit/apitest"
	"cartwheel/quorum"
)

func TestConsistencyOverHTTP(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	const unknown = "consistency query parameter must be one of the following words: 'eventual', 'session', 'quorum' or 'linearizable'\n"
	hints := map[string]string{"EVENTUAL": "The value must be in lower case: consistency=eventual.\n"}
	for _, word := range []string{"", "EVENTUAL", "strong", "fast", "strict", "safe", "default", "eventual,quorum", "quorum%00"} {
		for _, method := range []string{"GET", "PUT", "DELETE"} {
			WantResponse(t, Do(a, method, KeyPath+"?consistency="+word, "x", "Content-Type", "a/b"), 400, unknown+hints[word])
		}
	}
	if len(c.Gets)+len(c.Puts)+len(c.Deletes) > 0 {
		t.Fatal("a refused request was carried out")
	}
	for word, note := range map[string]string{"": "", "?consistency=eventual": " consistency=eventual", "?consistency=quorum": " consistency=quorum"} {
		for _, step := range []struct {
			method, headers string
			status          int
		}{
			{"GET", "", 404}, {"PUT", "", 204}, {"GET", "", 200}, {"GET", `If-None-Match: *`, 304}, {"GET", `If-Match: "x"`, 412}, {"GET", "Accept: a/c", 406},
			{"PUT", "If-Match: *", 204}, {"GET", "", 200}, {"PUT", "", 204}, {"GET", "", 300}, {"DELETE", "", 204}, {"DELETE", "", 404},
		} {
			headers := []string{"Content-Type", "a/b"}
			if name, value, ok := strings.Cut(step.headers, ": "); ok {
				headers = append(headers, name, value)
			}
			r := WantResponse(t, Do(a, step.method, KeyPath+strings.TrimPrefix(note, " consistency=")+word, "x", headers...), step.status, "-")
			got := r.Header.Get("X-Cartwheel-Receipt")
			if _, after, _ := strings.Cut(got, " ring=17"); after != note {
				t.Errorf("%s%s: receipt %q", step.method, word, got)
			}
		}
	}
	c.OnGet = func(r quorum.GetRequest) (quorum.GetResult, error) {
		return quorum.GetResult{}, &quorum.UnsatisfiedError{Level: "PR", Got: 1, Want: 2, Receipt: c.Receipt(r.Options, 0)}
	}
	r := WantResponse(t, Do(a, "GET", KeyPath+"?consistency=quorum", ""), 503, "PR-value unsatisfied: 1/2\n")
	if got := r.Header.Get("X-Cartwheel-Receipt"); !strings.HasSuffix(got, " consistency=quorum") {
		t.Errorf("receipt %q", got)
	}
}

func TestSessionLevelStartsAndContinuesASession(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	const header, query = "X-Cartwheel-Session", "?consistency=session"
	first := Put(t, a, KeyPath+query, "v").Header
	if first.Get(header) == "" || !strings.Contains(first.Get("X-Cartwheel-Warning"), "new session") {
		t.Errorf("the first response has the headers %v", first)
	}
	next := WantResponse(t, Do(a, "GET", KeyPath+query, "", header, first.Get(header)), 200, "v").Header
	if next.Get(header) == "" || next.Get("X-Cartwheel-Warning") != "" {
		t.Errorf("the next response has the headers %v", next)
	}
	batch := Do(a, "POST", "/buckets/b/batch"+query, `{"op":"put","key":"k","value":"v"}`, "Content-Type", "application/x-ndjson")
	wantContains(t, batch, 200, `"session":"`)
}
