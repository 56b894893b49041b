//go:build browser

package ui

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"cartwheel/internal/testkit/browser"
)

// expectText waits until the element contains all the texts.
func expectText(b *browser.Browser, selector string, texts ...string) {
	for _, text := range texts {
		b.WaitUntil(text+" in "+selector, fmt.Sprintf("document.querySelector(%q).textContent.includes(%q)", selector, text), waitTimeout)
	}
}

// row returns the selector of the table row for a node or a key.
func row(name string) string { return fmt.Sprintf("tr[data-key='%s']", name) }

// degradedCluster has the responses of a cluster in which n3 has not reported yet, and n4 is down.
var degradedCluster = map[string]string{
	"/cluster": `{"node": "n1", "partitions": 2, "n": 3, "ring_version": 1, "members": [
		{"name": "n1", "alive": true, "http": "db1:8098", "peer": "db1:8099", "partitions": 2, "share": 0.333},
		{"name": "n2", "alive": true, "http": "db2:8098", "partitions": 2, "share": 0.333},
		{"name": "n3", "alive": true, "http": "db3:8098", "partitions": 1, "share": 0.167},
		{"name": "n4", "alive": false, "http": "db4:8098", "partitions": 1, "share": 0.167}],
		"risks": [{"kind": "zones", "what": "there is one zone"}, {"kind": "uncorrected", "what": "the binary on n2 lacks the patches", "do": "use make"}],
		"verdict": {"state": "trouble", "findings": [{"kind": "away", "member": "n4", "what": "n4 is down", "do": "start the node"}]}}`,
	"/cluster/ring":    `{"ring_version": 1, "n": 3, "members": ["n1", "n2", "n3", "n4"], "owners": [[0, 1, 2], [3, 0, 1]]}`,
	"/cluster/change":  `{"open": false, "stage": "none", "limit": 0, "waiting": []}`,
	"/cluster/history": `{"now": 100, "series": {}, "events": []}`,
	"/cluster/nodes": `{"nodes": [
		{"name": "n1", "answers": true, "seen": 100, "version": "0.15.0", "keys": 1234, "tombstones": 5, "data_bytes": 3145728,
		 "repair": {"hints_pending": 7, "hints": [{"owner": "n4", "count": 7, "bytes": 2048, "error": "<b>refused</b>"}], "dirty": [], "unsure": [],
		 "verified": [], "rate_per_second": 1500, "yielding": true}},
		{"name": "n2", "answers": true, "seen": 100, "version": "0.14.0", "keys": 7, "tombstones": 0, "data_bytes": 2097152,
		 "repair": {"hints_pending": 0, "hints": [], "dirty": [], "unsure": [], "verified": [], "rate_per_second": 20000}},
		{"name": "n3", "answers": true, "seen": null, "version": "", "keys": null, "data_bytes": null,
		 "repair": {"hints_pending": 0, "hints": null, "dirty": null, "unsure": null, "verified": null}},
		{"name": "n4", "answers": false, "seen": 70, "version": "0.15.0", "keys": 99,
		 "repair": {"hints_pending": 0, "hints": [], "dirty": [], "unsure": [], "verified": []}}]}`,
}

func TestMembersAreShown(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !Serve(w, r) {
			_, _ = io.WriteString(w, degradedCluster[r.URL.Path])
		}
	}))
	defer s.Close()
	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/", "header nav")
	expectText(b, row("n1"), "db1:8098", "1,234", "3.0 MiB", "7for n4", "0.15.0")
	expectText(b, row("n2"), "2.0 MiB", "0.14.0")
	expectText(b, row("n3")+" [data-name=Keys]", "–")
	expectText(b, row("n3")+" [data-name=Hints]", "–")
	expectText(b, row("n4"), "down", "seen 30 s ago", "7 to receive")
	expectText(b, ".marker:has(.cross)", "n4")
	expectText(b, ".unpatched", "The binary on n2 lacks the patches. Use make.")
	expectText(b, ".throttle", "n1 is throttled to 1,500 objects/s")

	press(t, b, "n1")
	expectText(b, ".figures", "1,234", "including 5 tombstones", "3.0 MiB")
	expectText(b, ".details", "http://db1:8098", "db1:8099")
	expectText(b, "table.hints", "n4", "2.0 KiB", "<b>refused</b>")
	press(t, b, "n3")
	expectText(b, ".heading", "n3 has not reported any figures")
	press(t, b, "n4")
	expectText(b, ".heading", "n4 is down. Start the node.", "last report, 30 s ago")
	browser.Eval[string](b, `location.hash = "#/node/n9"`)
	expectText(b, "main", "no member named “n9”")
	if problems, _ := b.DrainEvents(); len(problems) > 0 {
		t.Errorf("the browser reports: %q", problems)
	}
}

func TestOverloadIsShownWhileItLasts(t *testing.T) {
	const withRefusals = `"risks": [
		{"kind": "overload", "what": "there is an overload on <b>n1</b>", "do": "wait"},
		{"kind": "hot_key", "what": "there is a hot key on n2", "do": "split it"},`
	var hasEnded atomic.Bool
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if Serve(w, r) {
			return
		}

		body := degradedCluster[r.URL.Path]
		if !hasEnded.Load() {
			body = strings.Replace(body, `"risks": [`, withRefusals, 1)
		}
		_, _ = io.WriteString(w, body)
	}))
	defer s.Close()

	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/", "header nav")
	expectText(b, ".overload", "There is an overload on <b>n1</b>. Wait.", "There is a hot key on n2. Split it.")

	hasEnded.Store(true)
	b.WaitUntil("the end of the warning", `!document.querySelector(".overload")`, waitTimeout)
}

func TestCrashesAndFlapsAreShown(t *testing.T) {
	const withOutages = `"risks": [
		{"kind": "crashes", "what": "n2 has crashed 20 times", "do": "read its log"},
		{"kind": "flaps", "what": "n3 has lost contact 39 times", "do": "check the network"},`
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !Serve(w, r) {
			_, _ = io.WriteString(w, strings.Replace(degradedCluster[r.URL.Path], `"risks": [`, withOutages, 1))
		}
	}))
	defer s.Close()

	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/", "header nav")
	expectText(b, ".unstable", "n2 has crashed 20 times. Read its log.", "n3 has lost contact 39 times. Check the network.")
}
