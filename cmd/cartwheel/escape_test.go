package main

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/testkit/rawhttp"
)

const (
	hostileText = "a\x1b]0;title\a\r\u009b\u202e\xffé"
	escapedText = `a\x1b]0;title\x07\x0d\u009b\u202e\xffé`
)

func TestMessagesEscapeControlCharacters(t *testing.T) {
	var b strings.Builder
	warn(&b, "key %s", hostileText)
	report(&b, errors.New(hostileText))
	b.WriteString(brief(errors.New(hostileText)))
	if want := "key " + escapedText + "\ncartwheel: " + escapedText + "\n" + escapedText; b.String() != want {
		t.Errorf("got %q, want %q", b.String(), want)
	}
}

func TestStandardOutputEscapesControlCharacters(t *testing.T) {
	var b strings.Builder
	w := newEscapingWriter(&b)
	for _, c := range []byte(hostileText + "\x1b[1m\t😀\n") { // A buffer can split a character between two writes.
		_, _ = w.Write([]byte{c})
	}
	if want := escapedText + "\\x1b[1m\t😀\n"; b.String() != want {
		t.Errorf("got %q, want %q", b.String(), want)
	}

	b.Reset()
	var decoded string
	if err := printJSON(w, "\x1b\x7f\u009b\u202e"); err != nil || json.Unmarshal([]byte(b.String()), &decoded) != nil || decoded != "\x1b\x7f\u009b\u202e" {
		t.Errorf("escaping changed the meaning of JSON: %q, %v", b.String(), err)
	}

	b.Reset()
	w.colours = true
	p := makePalette(true)
	colours := p.head.Sprint("a") + p.good.Sprint("b") + p.warn.Sprint("c") + p.bad.Sprint("d")
	_, _ = io.WriteString(w, colours+"\x1b[8m\x1b[2J")
	if want := colours + `\x1b[8m\x1b[2J`; b.String() != want {
		t.Errorf("got %q, want %q", b.String(), want)
	}
}

func TestGetDoesNotEscapeValues(t *testing.T) {
	value := client.Value{Body: []byte(hostileText)}
	for _, obj := range []*client.Object{{Values: []client.Value{value}}, {Values: []client.Value{value, value}, Siblings: true}} {
		var stdout, stderr strings.Builder
		_ = getOutput{}.print(newEscapingWriter(&stdout), &stderr, client.Key{Bucket: "b", Key: hostileText}, obj, nil)
		if strings.Count(stdout.String(), hostileText) != len(obj.Values) || strings.Contains(stderr.String(), "\x1b") {
			t.Errorf("standard output %q, standard error %q", stdout.String(), stderr.String())
		}
	}
}

func TestCommandsEscapeTextButNotData(t *testing.T) {
	const key = "a\u009b\u202e"
	exportNode(t, []string{key}, "siblings", func(string) string {
		return `{"key":"` + key + `","status":200,"context":"c","content_type":"text/plain; charset=utf-8","value":"v"}`
	})
	cartwheel(t, "", "keys", "b").expect(t, "keys", 0, key+"\n")
	cartwheel(t, "", "export", "b").expect(t, "export", 0, `{"key":"`+key+`","context":"c","value":"v"}`+"\n", "exported")

	page, err := archive.Encode(archive.Header{Cluster: "c", Partitions: 1})
	if err != nil {
		t.Fatal(err)
	}
	srv := httptest.NewServer(rawhttp.AsNode(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/props") {
			_, _ = io.WriteString(w, `{"props":{"note":"`+key+`"}}`)
			return
		}
		_, _ = w.Write(page)
	}))
	t.Cleanup(srv.Close)
	t.Setenv(endpointVariable, srv.URL)
	if r := cartwheel(t, "", "props", "b", "--json"); !strings.Contains(r.stdout, `a\u009b\u202e`) {
		t.Errorf("props: got %+v", r)
	}
	r := cartwheel(t, "", "backup", "-")
	if _, _, err := archive.ReadPage(strings.NewReader(r.stdout)); err != nil {
		t.Errorf("backup: got %+v: %v", r, err)
	}
}
