//go:build browser

package ui

import (
	"encoding/json"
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
	key, isKey := strings.CutPrefix(r.URL.Path, "/v1/buckets/b/keys/")
	switch {
	case r.URL.Path == "/cluster/explain":
		http.NotFound(w, r)
	case !isKey:
		(&fakeNode{nVal: 3}).ServeHTTP(w, r)
	case key == "page":
		fmt.Fprint(w, "<html>Back soon</html>")
	case key == "login":
		http.Redirect(w, r, "/ui/", http.StatusFound)
	case key == "unrouted":
		http.NotFound(w, r)
	case key == "refused":
		sendError(w, http.StatusBadRequest, "invalid_header", "not this way")
	case r.Method == http.MethodPut:
		w.WriteHeader(http.StatusNoContent)
	case r.FormValue("inline_json") != "false":
		sendError(w, http.StatusConflict, "conflict", "several values")
	default:
		h.Set("X-Cartwheel-Receipt", "n=3")
		h.Set("X-Cartwheel-Context", key)
		w.WriteHeader(http.StatusConflict)
		const sibling = `{"content_type": "application/json", "meta": {"owner": "Ren\ufffd"}, "value": %q}`
		fmt.Fprintf(w, `{"siblings": [`+sibling+","+sibling+"]}", `[1234567890123456789, 1.0e400, {"a, [\"": { }}]`, "[1234567890123456790]")
	}
}

func TestConsoleShowsOnlyWhatTheNodeSent(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(unusualKeys))
	defer s.Close()
	b := browser.Open(t)
	open := func(place string) { browser.Eval[string](b, fmt.Sprintf("location.hash = %q", "#/data/"+place)) }
	b.Navigate(s.URL+"/ui/#/data/b/ids", "header nav")
	expectText(b, "textarea", `[1234567890123456789,1.0e400,{"a, [\"":{}},1234567890123456790]`)
	const indented = "[\n  1234567890123456789,\n  1.0e400,\n  {\n    \"a, [\\\"\": {}\n  }\n]"
	if got := browser.Eval[string](b, `document.querySelector(".value pre").textContent`); got != indented {
		t.Errorf("the first sibling is shown as %q, want %q", got, indented)
	}
	press(t, b, "Resolve siblings")
	expectText(b, "dialog", "not valid UTF-8")
	press(t, b, "Replace")
	expectText(b, ".editor .error", "another server returned status 204")

	for key, want := range map[string]string{
		"page": "another server returned status 200", "login": "redirected", "unrouted": "a proxy returned status 404", "refused": "not this way",
	} {
		open("b/" + key)
		expectText(b, ".object", "The key could not be read", want)
		if browser.Eval[bool](b, `!!document.querySelector(".editor")`) {
			t.Errorf("the console offers to overwrite the key %s, which it could not read", key)
		}
	}
	for place, want := range map[string]string{
		"my%20shop%3Btrue/.": "cartwheel get 'my shop;true' . --endpoint " + s.URL,
		"-b/..":              "cartwheel get --endpoint " + s.URL + " -- -b ..",
		"b/k?type=..":        "cartwheel get b k --type .. --endpoint " + s.URL,
		"it's%1B/.":          `cartwheel get 'it'\''s'$'\x1B''' .`,
	} {
		open(place)
		expectText(b, ".command", want)
	}
}

func TestSuggestedMergeDropsNothing(t *testing.T) {
	s := httptest.NewServer(&fakeNode{})
	defer s.Close()
	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/", "header nav")
	b.WaitUntil("the module", `import("./merge.js").then((module) => { window.merge = module; }) && window.merge`, waitTimeout)
	type sibling struct{ Type, Text, Owner string }
	siblingsOf := func(contentType string, texts ...string) (list []sibling) {
		for _, text := range texts {
			list = append(list, sibling{Type: contentType, Text: text})
		}
		return list
	}
	const doc, plain = "application/json", "text/plain"
	for _, tc := range []struct {
		siblings       []sibling
		want, conflict string
	}{
		{siblings: siblingsOf(doc, `{"items":["milk"]}`, `{"items":["eggs"]}`), want: `{"items":["milk","eggs"]}`},
		{siblings: siblingsOf(doc, `{"a":{"x":-1.50}}`, `{"a":{"y":null}}`, `{"__proto__":"]"}`), want: `{"a":{"x":-1.50,"y":null},"__proto__":"]"}`},
		{siblings: siblingsOf(doc, `[2,1,1]`, `[1,"1",2,2]`), want: `[2,1,1,"1",2]`},
		{siblings: siblingsOf(doc, `[{"a":"\u00e9","b":2}]`, `[{"b":2,"a":"é"}]`), want: `[{"b":2,"a":"é"}]`},
		{siblings: siblingsOf(plain, "egg\negg\n", "egg\nmilk\n"), want: "egg\negg\nmilk\n"},
		{siblings: siblingsOf(plain, "a\r\nb", "b\r\nc"), want: "a\r\nb\r\nc"},
		{siblings: siblingsOf(doc, `{"a":{"id":9007199254740992}}`, `{"a":{"id":9007199254740993}}`), conflict: "“/a/id”"},
		{siblings: siblingsOf(doc, `{"a":[]}`, `{"a":{}}`), conflict: "“/a”"},
		{siblings: siblingsOf(doc, `3`, `7`), conflict: "different values"},
		{siblings: siblingsOf(doc, `{"a":1,"a":2}`, `{}`), conflict: "repeats the field"},
		{siblings: siblingsOf(doc, `[1`, `[2]`), conflict: "not valid JSON"},
		{siblings: siblingsOf(doc, strings.Repeat("[", 99)+strings.Repeat("]", 99), `[]`), conflict: "too deeply"},
		{siblings: siblingsOf(plain, "a", "\x00"), conflict: "binary"},
		{siblings: []sibling{{plain, "a", ""}, {doc, "[]", ""}}, conflict: "content types"},
		{siblings: []sibling{{plain, "a", "anna"}, {plain, "b", "bert"}}, conflict: "x-cartwheel-meta-owner"},
	} {
		input, err := json.Marshal(tc.siblings)
		if err != nil {
			t.Fatal(err)
		}
		got := browser.Eval[map[string]any](b, fmt.Sprintf(`merge.suggestMerge(%s.map((s) =>
		  ({type: s.Type, data: new TextEncoder().encode(s.Text), meta: [["x-cartwheel-meta-owner", s.Owner]]})))`, input))
		_, needsChoice := got["needsChoice"]
		if got["text"] != tc.want || needsChoice != (tc.conflict != "") || !strings.Contains(fmt.Sprint(got["origin"]), tc.conflict) {
			t.Errorf("%q: got %v, want the text %q and the conflict %q", tc.siblings, got, tc.want, tc.conflict)
		}
	}
}
