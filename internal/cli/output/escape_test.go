package output

import (
	"encoding/json"
	"io"
	"strings"
	"testing"
)

func TestStandardOutputEscapesControlCharacters(t *testing.T) {
	var b strings.Builder
	w := NewEscapingWriter(&b)
	for _, c := range []byte(hostileText + "\x1b[1m\t😀\n") { // A buffer can split a character between two writes.
		_, _ = w.Write([]byte{c})
	}
	if want := escapedText + "\\x1b[1m\t😀\n"; b.String() != want {
		t.Errorf("got %q, want %q", b.String(), want)
	}

	b.Reset()
	var decoded string
	if err := PrintJSON(w, "\x1b\x7f\u009b\u202e"); err != nil || json.Unmarshal([]byte(b.String()), &decoded) != nil || decoded != "\x1b\x7f\u009b\u202e" {
		t.Errorf("escaping changed the meaning of JSON: %q, %v", b.String(), err)
	}

	b.Reset()
	w.colours = true
	p := MakePalette(true)
	colours := p.Head.Sprint("a") + p.Good.Sprint("b") + p.Warn.Sprint("c") + p.Bad.Sprint("d")
	_, _ = io.WriteString(w, colours+"\x1b[8m\x1b[2J")
	if want := colours + `\x1b[8m\x1b[2J`; b.String() != want {
		t.Errorf("got %q, want %q", b.String(), want)
	}
}

const (
	hostileText = "a\x1b]0;title\a\r\u009b\u202e\xffé"
	escapedText = `a\x1b]0;title\x07\x0d\u009b\u202e\xffé`
)
