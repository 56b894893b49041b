package batch

import (
	"encoding/json"
	"encoding/json/jsontext"
	"runtime"
	"strings"
	"testing"

	"cartwheel/internal/data/keyops"
)

// Each syntax error of jsontext copies the names of all enclosing objects, which takes many times their size in memory.
func TestInvalidLineCausesOnlyOneSyntaxError(t *testing.T) {
	line := []byte(`{"update":` + strings.Repeat(`{"`+strings.Repeat("~", 1000)+`":`, 200))
	allocatedBy := func(work func()) uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		work()
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	var err error
	oneError := allocatedBy(func() { jsontext.Value(line).IsValid(allowDuplicates) })
	allocated := allocatedBy(func() { _, err = new(lineDecoder).decodeLine(line) })
	if err != errSyntax || allocated > oneError*3/2 {
		t.Errorf("the error %v took %d bytes, and one syntax error takes %d", err, allocated, oneError)
	}
}

func FuzzParseBatchLine(f *testing.F) {
	for _, seed := range []string{`{"op":"put","key":"k","value":"v","meta":{"a":"b"},"indexes":{"a_int":[1,"2"]}}`, `{"op":"get","key":"\ud83d\ude00"}`, `{"op":"put","key":"k","base64":"/w=="}`, `{"key":1}`, "{", `{"a":"\ud800"}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		l, err := new(lineDecoder).decodeLine(b)
		if err != nil {
			if err.Error() == "" || strings.ContainsAny(err.Error(), "\n\x00") {
				t.Errorf("the error is no sentence: %q", err)
			}
			return
		}
		if l.Key == "" || l.Action != keyops.Put && l.Action != keyops.Update && l.Body != nil {
			t.Errorf("%q passes as %+v", b, l)
		}
		// The more lenient encoding/json must decode the same fields.
		var lax struct {
			Op, Key string
			Value   *string
			Base64  []byte
			Meta    map[string]string
		}
		if err := json.Unmarshal(b, &lax); err != nil || actions[lax.Op] != l.Action || lax.Key != l.Key {
			t.Errorf("%q: %+v, encoding/json: %+v %v", b, l, lax, err)
		}
		if l.Action == keyops.Put && (lax.Value != nil && *lax.Value != string(l.Body) || lax.Value == nil && string(lax.Base64) != string(l.Body)) {
			t.Errorf("%q: value %q, encoding/json: %+v", b, l.Body, lax)
		}
		for name, value := range lax.Meta {
			if got := l.Header.Values(keyops.MetaUser + name); len(got) != 1 || got[0] != value {
				t.Errorf("%q: meta %s is %q, encoding/json: %q", b, name, got, value)
			}
		}
		for name, values := range l.Header {
			for _, v := range values {
				if strings.ContainsAny(v, "\r\n\x00") || strings.ContainsAny(name, " \r\n:") {
					t.Errorf("%q makes the header %q: %q", b, name, v)
				}
			}
		}
	})
}
