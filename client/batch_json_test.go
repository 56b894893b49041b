package client

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"cartwheel/internal/testkit/longtest"
)

// A value of control characters is valid UTF-8, but JSON escaping would make it six times as long,
// which exceeds the server's limit for a line.
func TestBatchLineOfControlCharactersFits(t *testing.T) {
	longtest.Heavy(t)
	const largest = 1 << 20 // the server's default limit for a value
	for name, body := range map[string][]byte{
		"zeros": make([]byte, largest), "quotes": bytes.Repeat([]byte{'"'}, largest), "separators": []byte(strings.Repeat("\u2028", largest/3)),
		"mixed": bytes.Repeat([]byte("\x01aaaaaaaaaaaaaa\"\""), largest/17), "text": bytes.Repeat([]byte("a"), largest),
	} {
		op := BatchOp{Kind: BatchPut, Key: "k", Value: Value{ContentType: "text/plain", Body: body}}
		line, err := op.encodeLine(NewRequestID(), true)
		if err != nil || len(line) > 2*largest+64<<10 {
			t.Errorf("%s: a line of %d bytes, %v", name, len(line), err)
		}
		var l batchLine
		if err := json.Unmarshal(line, &l); err != nil {
			t.Fatal(err)
		}
		if got := append([]byte(nil), l.Base64...); l.Value == nil && !bytes.Equal(got, body) || l.Value != nil && *l.Value != string(body) {
			t.Errorf("%s: the decoded value differs", name)
		}
	}
}

// Metadata can make a line much longer than its value. An empty value must then not turn into an omitted base64 field.
func TestLongBatchLineKeepsItsEmptyValue(t *testing.T) {
	op := BatchOp{Kind: BatchPut, Key: "k", Value: Value{Meta: map[string]string{"note": strings.Repeat("a", 2*lineOverheadBytes)}}}
	if line, err := op.encodeLine(NewRequestID(), true); err != nil || !bytes.Contains(line, []byte(`"value":""`)) {
		t.Errorf("the line is %.100s, %v", line, err)
	}
}
