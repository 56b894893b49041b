//go:build browser

package ui

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/browser"
)

// requireToken lets the token "reader" read bucket b, and rejects all other API requests. It
// signals each 401 on refused, unless that would block.
func requireToken(t *testing.T, n *fakeNode, refused chan<- struct{}) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch {
		case Serve(w, r):
		case r.Header.Get("X-Requested-With") != "cartwheel":
			t.Errorf("a browser would open its own dialog for %s", r.URL)
		case r.Header.Get("Authorization") != "Bearer reader":
			http.Error(w, "no token", http.StatusUnauthorized)
			select {
			case refused <- struct{}{}:
			default:
			}
		case r.Method != http.MethodGet || strings.Contains(r.RequestURI, "other"):
			http.Error(w, "Permission denied: reader may only read b", http.StatusForbidden)
		case r.URL.Path == "/v1/buckets/b/keys/picture":
			w.Header().Set("Content-Type", "image/svg+xml")
			w.Header().Set("X-Cartwheel-Receipt", "n=3")
			_, _ = io.WriteString(w, `<svg xmlns="http://www.w3.org/2000/svg" width="7" height="7"/>`)
		default:
			n.ServeHTTP(w, r)
		}
	}
}

func TestSignInAndOut(t *testing.T) {
	refused := make(chan struct{}, 1)
	n := &fakeNode{values: map[string]*storedValue{"/v1/buckets/b/keys/k": {body: "private"}, "/v1/buckets/b/keys/picture": {}}}
	s := httptest.NewServer(requireToken(t, n, refused))
	defer s.Close()
	b := browser.Open(t)
	expectOnPage := func(words string) {
		b.WaitUntil(words, fmt.Sprintf("document.body.innerText.includes(%q)", words), waitTimeout)
	}
	signIn := func(token string) {
		browser.Eval[string](b, fmt.Sprintf(`document.querySelector(".sign-in input").value = %q`, token))
		press(t, b, "Sign in")
	}
	b.Navigate(s.URL+"/ui/#/data/b/k", ".sign-in")
	signIn("two wörds")
	expectOnPage("This is not a valid token")
	signIn("wrong")
	expectOnPage("rejected this token")
	b.Screenshot("sign-in")
	signIn(" reader ")
	expectOnPage("private")
	b.WaitUntil("the token in sessionStorage alone",
		`sessionStorage.length === 1 && !localStorage.length && !document.cookie && !document.body.innerHTML.includes("reader")`, waitTimeout)
	press(t, b, "Write")
	press(t, b, "Replace")
	b.WaitUntil("one message", `document.querySelector(".editor .error").textContent === "Permission denied: reader may only read b"`, waitTimeout)

	b.Navigate(s.URL+"/ui/?again#/data/b/picture", "header nav a")
	b.WaitUntil("a picture, without signing in again", `document.querySelector(".value img")?.naturalWidth === 7`, waitTimeout)
	browser.Eval[string](b, `location.hash = "#/data/other/k"`)
	b.WaitUntil("the rejection, and no editor",
		`document.querySelector(".error")?.textContent.startsWith("Permission denied") && !document.querySelector("textarea")`, waitTimeout)

	<-refused // the 401 for the wrong token
	press(t, b, "Sign out")
	select { // the test cannot run scripts while the page reloads
	case <-refused:
	case <-time.After(waitTimeout):
		t.Fatal("the console sent no request after signing out")
	}
	b.WaitUntil("the form", `document.querySelector(".sign-in") && !sessionStorage.length`, waitTimeout)
}
