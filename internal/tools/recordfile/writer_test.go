package recordfile_test

import (
	"bytes"
	"errors"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/tools/recordfile"
)

func TestWriterChoosesReadableForms(t *testing.T) {
	text := func(contentType, body string) client.Value {
		return client.Value{ContentType: contentType, Body: []byte(body)}
	}
	for want, r := range map[string]recordfile.Record{
		`{"key":"k","context":"c","value":"<я>\n"}`:                              {Key: "k", Context: "c", Values: []client.Value{text(recordfile.TextType, "<я>\n")}},
		`{"key":"k","value":"x","content_type":"text/plain"}`:                    {Key: "k", Values: []client.Value{text("text/plain", "x")}},
		`{"key":"k","value":""}`:                                                 {Key: "k", Values: []client.Value{text(recordfile.TextType, "")}},
		`{"key":"k","value":{"a":1.50,"b":"<"}}`:                                 {Key: "k", Values: []client.Value{text(recordfile.JSONType, `{"a":1.50,"b":"<"}`)}},
		`{"key":"k","value":"{\"a\": 1}","content_type":"application/json"}`:     {Key: "k", Values: []client.Value{text(recordfile.JSONType, `{"a": 1}`)}},
		`{"key":"k","value":"\"a\"","content_type":"application/json"}`:          {Key: "k", Values: []client.Value{text(recordfile.JSONType, `"a"`)}},
		`{"key":"k","value_base64":"AP8="}`:                                      {Key: "k", Values: []client.Value{text(recordfile.BinaryType, "\x00\xff")}},
		`{"key":"k","value_base64":"AQID","content_type":"text/plain"}`:          {Key: "k", Values: []client.Value{text("text/plain", "\x01\x02\x03")}},
		`{"key_base64":"/w==","value":"x"}`:                                      {Key: "\xff", Values: []client.Value{text(recordfile.TextType, "x")}},
		`{"key":"k","context":"c","siblings":[{"value":"x"},{"value":{"y":2}}]}`: {Key: "k", Context: "c", Values: []client.Value{text(recordfile.TextType, "x"), text(recordfile.JSONType, `{"y":2}`)}},
		`{"key":"k","value":"x","content_encoding":"gzip","meta":{"a":"b"},"headers":{"Link":["</l>"]}}`: {Key: "k", Values: []client.Value{{
			ContentType: recordfile.TextType, ContentEncoding: "gzip", Meta: map[string]string{"a": "b"}, Extra: http.Header{"Link": {"</l>"}}, Body: []byte("x")}}},
	} {
		var b bytes.Buffer
		if err := recordfile.NewWriter(&b).Write(r); err != nil || b.String() != want+"\n" {
			t.Errorf("got  %s%v\nwant %s", &b, err, want)
		}
		found, recordErrs, _, err := readAll(&b, recordfile.Options{})
		if r.Position.Line = 1; err != nil || recordErrs != nil || len(found) != 1 || !reflect.DeepEqual(found[0], r) {
			t.Errorf("%s\nis read as %+v, %q, %v", want, found, recordErrs, err)
		}
	}
	var b bytes.Buffer
	err := recordfile.NewWriter(&b).Write(recordfile.Record{Key: "k", Values: []client.Value{{Meta: map[string]string{"a": "\xe4"}}}})
	if recordErr, ok := errors.AsType[*recordfile.Error](err); !ok || b.Len() > 0 || !strings.Contains(recordErr.Error(), `key "k": the metadata "a" is not valid UTF-8`) {
		t.Errorf("metadata that is not UTF-8: %q, %v", &b, err)
	}
}

// Any key and value survive a round trip through Writer and Reader.
func FuzzWriter(f *testing.F) {
	f.Add("k", recordfile.TextType, []byte("x"), []byte("y"))
	f.Add("\xff\x00", recordfile.JSONType, []byte(`{"a":"\ud800"}`), []byte(" [1]"))
	f.Add("я\u2028", "a/b", []byte("\x01\x02"), []byte{})
	f.Add("k", recordfile.JSONType, []byte("1"), []byte("\r\n\""))
	f.Fuzz(func(t *testing.T, key, contentType string, one, two []byte) {
		if key == "" || contentType == "" || strings.ToValidUTF8(contentType, "") != contentType {
			return
		}
		first, second := client.Value{ContentType: contentType, Body: one}, client.Value{ContentType: recordfile.JSONType, Body: two}
		want := []recordfile.Record{
			{Position: recordfile.Position{Line: 1}, Key: key, Values: []client.Value{first}},
			{Position: recordfile.Position{Line: 2}, Key: key, Context: "c", Values: []client.Value{first, second}},
		}
		var b bytes.Buffer
		w := recordfile.NewWriter(&b)
		for _, r := range want {
			if err := w.Write(r); err != nil {
				t.Fatal(err)
			}
		}
		text := b.String()
		found, recordErrs, _, err := readAll(&b, recordfile.Options{})
		if err != nil || recordErrs != nil || !reflect.DeepEqual(found, want) {
			t.Fatalf("%s%+v\n%q, %v, want\n%+v", text, found, recordErrs, err, want)
		}
	})
}

func TestWriterKeepsEscapedSiblingsWithinTheRecordLimit(t *testing.T) {
	quotes := client.Value{ContentType: recordfile.TextType, Body: bytes.Repeat([]byte(`"`), 8_000_000)}
	var out bytes.Buffer
	err := recordfile.NewWriter(&out).Write(recordfile.Record{Key: "k", Values: []client.Value{quotes, quotes, quotes}})
	if err != nil || out.Len() > recordfile.MaxRecordBytes || bytes.Count(out.Bytes(), []byte(recordfile.TextType)) != 3 {
		t.Errorf("the record has %d bytes, or lacks a content type: %v", out.Len(), err)
	}
}
