package recordfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/base/jsonsyntax"
)

// readExport returns the records of an export up to its first error.
func readExport(text []byte) (records []Record, err error) {
	in, err := NewReader(bytes.NewReader(text), Options{})
	for err == nil {
		var r Record
		if r, err = in.Next(); err == nil {
			records = append(records, r)
		}
	}
	if errors.Is(err, io.EOF) {
		return records, nil
	}
	return records, err
}

func textRecord(key, value string) Record {
	return Record{Key: key, Values: []client.Value{{ContentType: TextType, Body: []byte(value)}}}
}

// killPoints remembers the length of its content after each write.
type killPoints struct {
	bytes.Buffer
	lengths []int
}

func (k *killPoints) Write(p []byte) (int, error) {
	k.lengths = append(k.lengths, k.Len()+len(p))
	return k.Buffer.Write(p)
}

// Some of these sizes make a line end exactly where a write would end.
func TestKilledExportIsRejected(t *testing.T) {
	for size := range 130 {
		var out killPoints
		buffer := NewBuffer(&out)
		w := NewWriter(buffer)
		for i := range 400 {
			if err := w.Write(textRecord(fmt.Sprint(1000+i), strings.Repeat("x", size))); err != nil {
				t.Fatal(err)
			}
		}

		if len(out.lengths) < 2 {
			t.Fatalf("size %d: only %d writes precede the flush", size, len(out.lengths))
		}
		for _, n := range out.lengths {
			if records, err := readExport(out.Bytes()[:n]); err == nil {
				t.Fatalf("size %d: the first %d records look like a whole export", size, len(records))
			}
		}

		flushErr := buffer.Flush()
		if records, err := readExport(out.Bytes()); flushErr != nil || err != nil || len(records) != 400 {
			t.Fatalf("size %d: the whole export has %d records: %v, %v", size, len(records), flushErr, err)
		}
	}
}

func TestFailedExportIsRejected(t *testing.T) {
	for _, before := range []string{"", `{"key":"k","value":"v"}` + "\n"} {
		out := bytes.NewBufferString(before)
		if err := NewWriter(out).WriteError(errors.New("two\nlines")); err != nil {
			t.Fatal(err)
		}
		if _, err := readExport(out.Bytes()); err == nil || !strings.Contains(err.Error(), "the export is incomplete") {
			t.Errorf("%s: got %v", out, err)
		}
	}
}

func TestDeepValuesMakeTheRoundTrip(t *testing.T) {
	for depth := jsonsyntax.MaxDepth - 4; depth <= jsonsyntax.MaxDepth+1; depth++ {
		value := client.Value{ContentType: JSONType, Body: []byte(strings.Repeat("[", depth) + strings.Repeat("]", depth))}
		for _, values := range [][]client.Value{{value}, {value, value}} {
			var out bytes.Buffer
			if err := NewWriter(&out).Write(Record{Key: "k", Values: values}); err != nil {
				t.Fatal(err)
			}

			records, err := readExport(out.Bytes())
			if err != nil || !bytes.Equal(records[0].Values[0].Body, value.Body) || records[0].Values[0].ContentType != JSONType {
				t.Errorf("%d levels in %d values: %v", depth, len(values), err)
			}
		}
	}
}
