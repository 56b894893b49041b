//go:build browser

package ui

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"cartwheel/internal/testkit/browser"
)

// openModule loads a module of the console as the global variable "module".
func openModule(t *testing.T, name string) *browser.Browser {
	t.Helper()
	s := httptest.NewServer(&fakeNode{})
	t.Cleanup(s.Close)

	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/", "header nav")
	b.WaitUntil("the module", fmt.Sprintf(`import(%q).then((module) => { window.module = module; }) && window.module`, name), waitTimeout)
	return b
}

func TestInputKeepsOtherLineEndings(t *testing.T) {
	b := openModule(t, "./content.js")
	const original = "a\r\nb\nc\rd\n"
	for _, tc := range []struct {
		before, typed string
		caret         int
		want          string
	}{
		{original, "a\nb\nc\nd\nx", 9, "a\r\nb\nc\rd\nx"},
		{original, "xa\nb\nc\ndx\n", 0, "xa\r\nb\nc\rdx\n"},
		{original, "a\nbc\nd\n", 3, "a\r\nbc\rd\n"},
		{original, "a\nb\nx\nc\nd\n", 6, "a\r\nb\nx\r\nc\rd\n"},
		{original, "a\nb\nc\n\n", 6, "a\r\nb\nc\r\r\n"},
		{original, "", 0, ""},
		{"", "a\nb\nc\nd\n", 8, original},
		{"a\r\n\nb", "a\nb", 1, "a\nb"},
		{"a\r\n\nb", "a\nb", 2, "a\r\nb"},
	} {
		script := fmt.Sprintf(`module.restoreLineEndings({value: %q, selectionEnd: %d}, %q, %q)`, tc.typed, tc.caret, tc.before, original)
		if got := browser.Eval[string](b, script); got != tc.want {
			t.Errorf("%s = %q, want %q", script, got, tc.want)
		}
	}
}

func TestTextIsWrittenOnlyInItsCharset(t *testing.T) {
	b := openModule(t, "./content.js")
	for _, tc := range []struct {
		charset, text string
		isRefused     bool
	}{
		{`"ISO-8859-1"`, "é", false}, {"iso-8859-1", "€", true}, {"windows-1252", "€", false}, {"koi8-r", "я", false},
		{"us-ascii", "é", true}, {"unknown", "e", false}, {"unknown", "é", true}, {"utf-16", "e", true}, {"shift_jis", "東", true}, {"UTF8", "東", false},
	} {
		if got := browser.Eval[bool](b, fmt.Sprintf(`!!module.encodeText(%q, %q).error`, tc.text, "text/plain; charset="+tc.charset)); got != tc.isRefused {
			t.Errorf("%+v: the refusal is %v", tc, got)
		}
	}
}

func TestDifferentNamesLookDifferent(t *testing.T) {
	b := openModule(t, "./format.js")
	for name, want := range map[string]string{
		"a b": "a b", "a  b": "a␣␣b", " ": "␣", "␣": `\u2423`, `\u2423`: `\u005cu2423`, "a\u00a0b": `a\u00a0b`, "a\u200bb": `a\u200bb`, `c:\users`: `c:\users`,
	} {
		if got := browser.Eval[string](b, fmt.Sprintf("module.formatName(%q)", name)); got != want {
			t.Errorf("%q is shown as %s, want %s", name, got, want)
		}
	}
}

func TestUnconfirmedPropertiesAreNotReportedAsFailed(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			sendError(w, http.StatusServiceUnavailable, "change_unconfirmed", "n3 is down")
			return
		}
		(&fakeNode{nVal: 3}).ServeHTTP(w, r)
	}))
	defer s.Close()

	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/#/data/b", "header nav")
	enter(b, "[data-key=allow_mult]", "no")
	press(t, b, "Change")
	expectText(b, ".props .error", "The change has been saved, but is not confirmed: n3 is down")
}

// holdFrames stops the console from drawing, until the test calls release() in the page.
func holdFrames(b *browser.Browser) {
	browser.Eval[bool](b, `(() => {
	  const request = requestAnimationFrame, frames = [];
	  window.requestAnimationFrame = (frame) => frames.push(frame);
	  window.release = () => { window.requestAnimationFrame = request; frames.forEach((frame) => frame()); return true; };
	  return true;
	})()`)
}

// The test holds back the frames, so that the input arrives after a read and before the form is drawn again.
func TestInputJustAfterAReadIsKept(t *testing.T) {
	b, _ := openEditor(t)
	holdFrames(b)
	startRead(b)
	b.WaitUntil("the read", "isRead", waitTimeout)

	enter(b, "textarea", "typed")
	browser.Eval[bool](b, "release()")
	expectText(b, ".editor .command", "-d typed")
}
