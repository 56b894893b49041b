package ui

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"cartwheel/internal/testkit/browser"
)

// unusualKeys serves keys with large numbers, and keys for which a proxy responds in place of the node.
func unusualKeys(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	key, isKey := strings.CutPrefix(r.URL.Path, "/buckets/b/keys/")
	switch {
	case r.URL.Path == "/cluster/explain":
		http.NotFound(w, r)
	case !isKey:
		(&fakeNode{nVal: 3}).ServeHTTP(w, r)
	case key == "page":
		fmt.Fprint(w, "<html>Back soon</html>")
	case key == "login":
		http.Redirect(w, r, "/ui/", http.StatusFound)
	case key == "gone":
		http.NotFound(w, r)
	case r.Method == http.MethodPut:
		w.WriteHeader(http.StatusNoContent)
	case r.FormValue("resolve") == "union":
		h.Set("X-Cartwheel-Receipt", "n=3 resolved=union")
		h.Set("X-Riak-Vclock", "ids") // for the key "changed", this is not the context of the first read
		fmt.Fprint(w, "[1234567890123456789,1234567890123456790]")
	default:
		h.Set("X-Cartwheel-Receipt", "n=3")
		h.Set("X-Riak-Vclock", key)
		h.Set("Content-Type", "multipart/mixed; boundary=B")
		w.WriteHeader(http.StatusMultipleChoices)
		for _, value := range []string{`[1234567890123456789, 1.0e400, {"a, [\"": { }}]`, "[1234567890123456790]"} {
			fmt.Fprint(w, "\r\n--B\r\nContent-Type: application/json\r\n\r\n", value)
		}
		fmt.Fprint(w, "\r\n--B--\r\n")
	}
}

func TestConsoleShowsOnlyWhatTheNodeSent(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(unusualKeys))
	defer s.Close()
	b := browser.Open(t)
	open := func(place string) { browser.Eval[string](b, fmt.Sprintf("location.hash = %q", "#/data/"+place)) }
	b.Navigate(s.URL+"/ui/#/data/b/ids", "header nav")
	expectText(b, "textarea", "[1234567890123456789,1234567890123456790]")
	const indented = "[\n  1234567890123456789,\n  1.0e400,\n  {\n    \"a, [\\\"\": {}\n  }\n]"
	if got := browser.Eval[string](b, `document.querySelector(".value pre").textContent`); got != indented {
		t.Errorf("the first sibling is shown as %q, want %q", got, indented)
	}
	press(t, b, "Resolve siblings")
	expectText(b, ".editor .error", "another server returned status 204")
	open("b/changed")
	expectText(b, ".editor", "The node could not merge these siblings.")

	for key, want := range map[string]string{"page": "another server returned status 200", "login": "redirected", "gone": "404 page not found"} {
		open("b/" + key)
		expectText(b, ".object", "The key could not be read", want)
	}
	for place, want := range map[string]string{
		"my%20shop%3Btrue/.": "cartwheel get 'my shop;true' . --endpoint " + s.URL,
		"-b/..":              "cartwheel get --endpoint " + s.URL + " -- -b ..",
		"it's%1B/.":          `cartwheel get 'it'\''s'$'\x1B''' .`,
	} {
		open(place)
		expectText(b, ".command", want)
	}
}
