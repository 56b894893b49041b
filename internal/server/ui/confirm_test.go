//go:build browser

package ui

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"cartwheel/internal/testkit/browser"
)

func TestNothingChangesWithoutConfirmation(t *testing.T) {
	node := &fakeNode{nVal: 3, values: map[string]*storedValue{"/v1/buckets/b/keys/k": {body: "text"}}}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method != http.MethodGet:
			t.Errorf("the console sent %s %s without a confirmation", r.Method, r.URL)
		case r.URL.Path == "/v1/types/default/props":
			_, _ = io.WriteString(w, `{"props": {"n_val": 5}}`)
		case r.URL.Path == "/v1/buckets/b/changes":
			sendError(w, http.StatusConflict, "feed_off", "off")
		case r.URL.Path == "/v1/types/sets/buckets/b/datatypes/k":
			w.Header().Set("X-Cartwheel-Receipt", "n=3")
			_, _ = io.WriteString(w, `{"value": ["<b>milk"]}`)
		default:
			node.ServeHTTP(w, r)
		}
	}))
	defer s.Close()
	b := browser.Open(t)
	cancel := func(question string) {
		t.Helper()
		expectText(b, "dialog", question)
		press(t, b, "Cancel")
		b.WaitUntil("no dialog", `!document.querySelector("dialog")`, waitTimeout)
	}
	b.Navigate(s.URL+"/ui/#/data/b", "header nav")
	enter(b, "[data-key=allow_mult]", "no")
	cancel("Concurrent writes are then lost")
	b.WaitUntil("the stored value", `document.querySelector("[data-key=allow_mult]").value === "yes"`, waitTimeout)
	press(t, b, "Reset to defaults…")
	cancel("n_val stays 3")
	press(t, b, "Watch changes")
	press(t, b, "Turn the feed on")
	cancel("The feed stays on")

	browser.Eval[string](b, `location.hash = "#/data/b/k?type=sets"`)
	press(t, b, "Remove…")
	cancel("<b>milk")

	browser.Eval[string](b, `location.hash = "#/data/b/k"`)
	press(t, b, "Write")
	cancel("Replace the value?")

	// A double click does not confirm, and leaving the view cancels.
	press(t, b, "Delete…")
	browser.Eval[bool](b, `document.querySelector("dialog .danger").dispatchEvent(new MouseEvent("click", {detail: 2}))`)
	browser.Eval[string](b, `location.hash = "#/data/b"`)
	b.WaitUntil("the bucket", `!document.querySelector("dialog") && document.querySelector(".settings")`, waitTimeout)
}
