package objects

import (
	"bufio"
	"encoding/json"
	"strings"
	"testing"

	"cartwheel/vclock"
)

func FuzzParseBatchLine(f *testing.F) {
	for _, seed := range []string{`{"op":"put","key":"k","value":"v","meta":{"a":"b"},"indexes":{"a_int":[1,"2"]}}`, `{"op":"get","key":"\ud83d\ude00"}`, `{"op":"put","key":"k","base64":"/w=="}`, `{"key":1}`, "{", `{"a":"\ud800"}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		l, err := parseBatchLine(b)
		if err != nil {
			if err.Error() == "" || strings.ContainsAny(err.Error(), "\n\x00") {
				t.Errorf("the error is no sentence: %q", err)
			}
			return
		}
		if l.key == "" || l.op != batchPut && l.value != nil {
			t.Errorf("%q passes as %+v", b, l)
		}
		// The more lenient encoding/json must decode the same fields.
		var lax struct {
			Op, Key string
			Value   *string
			Base64  []byte
			Meta    map[string]string
		}
		if err := json.Unmarshal(b, &lax); err != nil || lax.Op != l.op || lax.Key != l.key {
			t.Errorf("%q: %+v, encoding/json: %+v %v", b, l, lax, err)
		}
		if l.op == batchPut && (lax.Value != nil && *lax.Value != string(l.value) || lax.Value == nil && string(lax.Base64) != string(l.value)) {
			t.Errorf("%q: value %q, encoding/json: %+v", b, l.value, lax)
		}
		for name, value := range lax.Meta {
			if got := l.header.Values(metaUser + name); len(got) != 1 || got[0] != value {
				t.Errorf("%q: meta %s is %q, encoding/json: %q", b, name, got, value)
			}
		}
		for name, values := range l.header {
			for _, v := range values {
				if strings.ContainsAny(v, "\r\n\x00") || strings.ContainsAny(name, " \r\n:") {
					t.Errorf("%q makes the header %q: %q", b, name, v)
				}
			}
		}
	})
}

func TestStreamedLineEqualsEncodedOne(t *testing.T) {
	text := strings.Repeat("€\x00<\"\u2028😀", streamPieceBytes)
	for _, values := range [][]string{{text}, {text + "\xff"}, {"", text, "\xff"}} {
		result := func(bytes int64) *Result {
			b := &Result{Key: "k", valueBytes: bytes}
			for _, v := range values {
				b.Siblings = append(b.Siblings, b.convertSibling(&vclock.Sibling{Value: []byte(v)}))
			}
			if len(values) == 1 {
				b.ResultValue, b.Siblings = b.Siblings[0], nil
			}
			return b
		}
		var got strings.Builder
		out := bufio.NewWriter(&got)
		if result(streamPieceBytes+1).writeStreamed(out) != nil || out.Flush() != nil || got.String() != string(result(0).encode()) {
			t.Errorf("%d values: %.200s", len(values), got.String())
		}
	}
}

func TestContextAfterPutCoversOnlyItsOwnValue(t *testing.T) {
	dot := vclock.Dot{Actor: vclock.Actor{Run: 1, Epoch: 1}, Counter: 2}
	lone := vclock.Object{Clock: vclock.Clock{dot}, Siblings: []vclock.Sibling{{Dot: dot, RequestID: vclock.RequestID{2}}}}
	beside := vclock.Object{Clock: lone.Clock, Siblings: []vclock.Sibling{lone.Siblings[0], {}}}
	if contextAfterPut(beside, vclock.RequestID{2}, contextBinding{}) != "" || contextAfterPut(lone, vclock.RequestID{1}, contextBinding{}) != "" || contextAfterPut(vclock.Object{}, vclock.RequestID{1}, contextBinding{}) != "" {
		t.Error("a context covers values that the put did not see")
	}
	if contextAfterPut(lone, vclock.RequestID{2}, contextBinding{}) == "" {
		t.Error("no context of a value that stands alone")
	}
}
