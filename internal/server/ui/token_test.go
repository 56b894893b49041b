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

// guarded lets the token "reader" read bucket b, and refuses all else. It tells of a 401 if refused has room.
func guarded(t *testing.T, n *node, refused chan<- struct{}) http.HandlerFunc {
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
			http.Error(w, "reader may only read b", http.StatusForbidden)
		case r.URL.Path == "/buckets/b/keys/picture":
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
	n := &node{values: map[string]*value{"/buckets/b/keys/k": {body: "private"}, "/buckets/b/keys/picture": {}}}
	s := httptest.NewServer(guarded(t, n, refused))
	defer s.Close()
	b := browser.Open(t)
	says := func(words string) { b.Until(words, fmt.Sprintf("document.body.innerText.includes(%q)", words), soon) }
	signIn := func(token string) {
		browser.Eval[string](b, fmt.Sprintf(`document.querySelector(".sign-in input").value = %q`, token))
		press(t, b, "Sign in")
	}
	b.Go(s.URL+"/ui/#/data/b/k", ".sign-in")
	signIn("two wörds")
	says("This is not a valid token")
	signIn("wrong")
	says("rejected this token")
	b.Shoot("sign-in")
	signIn(" reader ")
	says("private")
	b.Until("the token in sessionStorage alone",
		`sessionStorage.length === 1 && !localStorage.length && !document.cookie && !document.body.innerHTML.includes("reader")`, soon)
	press(t, b, "Write")
	says("Permission denied: reader may only read b")

	b.Go(s.URL+"/ui/?again#/data/b/picture", "header nav a")
	b.Until("a picture, without signing in again", `document.querySelector(".value img")?.naturalWidth === 7`, soon)
	browser.Eval[string](b, `location.hash = "#/data/other/k"`)
	b.Until("the refusal, and no editor",
		`document.querySelector(".wrong")?.textContent.startsWith("Permission denied") && !document.querySelector("textarea")`, soon)

	<-refused // of the wrong token
	press(t, b, "Sign out")
	select { // the test can run no script while the page loads anew
	case <-refused:
	case <-time.After(soon):
		t.Fatal("the page does not ask without the token")
	}
	b.Until("the form", `document.querySelector(".sign-in") && !sessionStorage.length`, soon)
}
