package recordfile_test

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"

	"cartwheel/internal/tools/recordfile"
)

func TestWrappedRecordsAreRefused(t *testing.T) {
	const row = `{"key":"a","value":1}`
	for _, tc := range []struct{ in, want string }{
		{"{\"count\":2,\"rows\":[\n" + row + ",\n" + row + "\n]}\n", "one JSON object that wraps its records in the array .rows; extract them with jq -c '.rows[]'"},
		{"{\"total_rows\":1,\"offset\":0,\"rows\":[\r\n" + row + "\r\n]}\r\n", "array .rows;"},
		{"{\n\"type\": \"FeatureCollection\",\n\"bbox\": [1,2],\n\"features\": [\n" + row + "\n]\n}", "array .features;"},
		{`{"links":[{}],"hits":{"the hits":[` + row + `]}}`, `array .hits."the hits";`},
		{"{\"ok\":true,\n\"value\":[" + row + "]}", "array .value;"},
		{"{\"a\":1,\n\"rows\":[" + strings.Repeat(row+",\n", 4000) + row + "]}", "array .rows;"},
	} {
		for _, in := range []io.Reader{strings.NewReader(tc.in), iotest.OneByteReader(strings.NewReader(tc.in))} {
			if _, err := recordfile.NewReader(in, recordfile.Options{}); err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("%.60q: got %v, want %q", tc.in, err, tc.want)
			}
		}
	}
	endlessRows := io.MultiReader(strings.NewReader(`{"rows":[`), &endlessReader{text: strings.Repeat(row+",", 3000)})
	if _, err := recordfile.NewReader(endlessRows, recordfile.Options{}); err == nil || !strings.Contains(err.Error(), "array .rows;") {
		t.Errorf("a wrapper that is longer than a record: %v", err)
	}
}

func TestRecordsWithArraysAreNotWrappers(t *testing.T) {
	for in, wantErrs := range map[string]int{
		`{"value":[{"a":1}],"key":"k"}`:                                   0,
		"{\"value\":[\n{\"a\":1}\n],\"key\":\"k\"}":                       0,
		`{"value":[` + strings.Repeat(`{"a":1},`, 9000) + `1],"key":"k"}`: 0,
		`{"value":[{"a":1}]}` + "\n" + `{"key":"k","value":1}`:            1,
		`{"key":"cut","val` + "\n" + `{"key":"k","value":1}`:              1,
	} {
		found, recordErrs, _, err := readAll(strings.NewReader(in), recordfile.Options{})
		if err != nil || len(recordErrs) != wantErrs || len(found) != 1 || found[0].Key != "k" {
			t.Errorf("%.60q: %d records, %q, %v", in, len(found), recordErrs, err)
		}
	}
}

func TestOtherFormatsAreRefused(t *testing.T) {
	const records = `{"key":"a","value":1}` + "\n" + `{"key":"b","value":2}` + "\n"

	var zipped, tarred bytes.Buffer
	z := zip.NewWriter(&zipped)
	if _, err := z.Create("xl/workbook.xml"); err != nil || z.Close() != nil {
		t.Fatal(err)
	}
	if err := tar.NewWriter(&tarred).WriteHeader(&tar.Header{Name: "a.jsonl", Size: int64(len(records))}); err != nil {
		t.Fatal(err)
	}

	for _, in := range []string{
		"cartwheel backup 1\nH\x00\n" + records,
		zipped.String(),
		tarred.String() + records,
		"PAR1\x15\x04",
		"SQLite format 3\x00",
		"<?xml version=\"1.0\"?>\n<a>",
		"\xff\xfe<\x00h\x00t\x00m\x00l\x00>\x00",
		"\n<!DOCTYPE html>",
		strings.Repeat("\x01\x90", 20),
	} {
		var packed bytes.Buffer
		z := gzip.NewWriter(&packed)
		if _, err := io.WriteString(z, in); err != nil || z.Close() != nil {
			t.Fatal(err)
		}
		for _, file := range []io.Reader{strings.NewReader(in), &packed} {
			if _, err := recordfile.NewReader(file, recordfile.Options{}); err == nil || !strings.Contains(err.Error(), "the input is not CSV or JSON") {
				t.Errorf("%.30q: got %v", in, err)
			}
		}
	}
	for _, first := range []string{"PAR1", "BZh", "<TICKER>"} {
		if found, _, _, err := readAll(strings.NewReader(first+",key,value\n1,k,v\n"), recordfile.Options{Columns: true}); len(found) != 1 {
			t.Errorf("a table whose first column is %s: %v", first, err)
		}
	}
}

func TestErrorsNameTheRightField(t *testing.T) {
	for _, tc := range []struct {
		in   string
		opts recordfile.Options
		want string
	}{
		{`{"id":1,"name":"a"}`, recordfile.Options{}, `"key" is missing or empty; use --key to choose the key field from "id", "name"`},
		{`{"name":"a"}`, recordfile.Options{Key: "id"}, `the field "id" given by --key is missing`},
		{`{"_id":{"$oid":"1"}}`, recordfile.Options{Key: "_id", Columns: true}, `"_id" cannot be a JSON object`},
		{`{"key":"k","name":"\ud800"}`, recordfile.Options{Columns: true}, `the field "name" contains an unpaired`},
		{`{"key":"k","a":1,"b":1,"c":1,"d":1,"e":1,"f":1,"g":1,"ſé":1,"SÉ":1}`, recordfile.Options{Columns: true}, `the field "SÉ" occurs twice`},
		{`{"key":"k","` + strings.Repeat("n", 5000) + `":1}`, recordfile.Options{}, `nnn..."; use --columns`},
	} {
		if _, recordErrs, _, err := readAll(strings.NewReader(tc.in), tc.opts); len(recordErrs) != 1 || !strings.Contains(recordErrs[0], tc.want) || len(recordErrs[0]) > 400 {
			t.Errorf("%.60s: got %.400q, %v, want %q", tc.in, recordErrs, err, tc.want)
		}
	}
}

// endlessReader repeats a text forever.
type endlessReader struct {
	text string
	read int
}

func (r *endlessReader) Read(p []byte) (int, error) {
	n := copy(p, r.text[r.read%len(r.text):])
	r.read += n
	return n, nil
}

// repeatNumbered concatenates format for each number from 0 to n-1.
func repeatNumbered(format string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i)
	}
	return b.String()
}

func TestErrorsNameTheExceededLimit(t *testing.T) {
	const fields = "more than 100,000 fields"
	many := repeatNumbered(`"%x":"",`, 100_001)
	for _, tc := range []struct {
		in, forever, want string
	}{
		{in: "key,value\n" + strings.Repeat(",", 1<<20), want: fields},
		{in: "key,value\n" + strings.Repeat(`"",`, 1<<18), want: fields},
		{in: "key" + strings.Repeat(",", 1<<20), want: "more than 100,000 columns"},
		{in: strings.Repeat("k", 5<<20), want: "longer than 4 MiB"},
		{in: `{` + many + `"key":"k"}`, want: fields},
		{in: `{"key":"k","meta":{` + many + `"a":""}}`, want: fields},
		{in: `{"key":"k","siblings":[` + strings.Repeat(`{"value":1},`, 1001) + `0]}`, want: "more than 1,000 siblings"},
		{in: `{"key":"k","value":` + strings.Repeat("[", 10_001) + strings.Repeat("]", 10_001) + "}", want: "more than 10,000 levels"},
		{in: "key,value\nk,", forever: strings.Repeat("x", 1<<16), want: "does not end within 96 MiB"},
		{in: `[{"key":"`, forever: strings.Repeat("x", 1<<16), want: "does not end within 96 MiB"},
		{in: "key,value\nk,\"", forever: strings.Repeat("x", 1<<16) + "\n\",\"", want: "not closed within 32 MiB"},
	} {
		var in io.Reader = strings.NewReader(tc.in)
		if tc.forever != "" {
			in = io.MultiReader(in, &endlessReader{text: tc.forever})
		}
		found, recordErrs, _, err := readAll(in, recordfile.Options{})
		if errorText := fmt.Sprint(recordErrs, err); len(found) > 0 || !strings.Contains(errorText, tc.want) {
			t.Errorf("%.40q: %d records, %.200s, want %q", tc.in, len(found), errorText, tc.want)
		}
	}
}

func TestInvalidRecordNeedsLittleMemory(t *testing.T) {
	for name, in := range map[string]string{
		"a row of commas":  "key,value\n" + strings.Repeat(",", 4<<20),
		"unclosed objects": `{"key":"k","value":1}` + "\n" + strings.Repeat(`{"`+strings.Repeat("~", 4<<10)+`":`, 500),
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, _, _, _ = readAll(strings.NewReader(in), recordfile.Options{})
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 8*uint64(len(in)) {
			t.Errorf("%s: allocated %d bytes for an input of %d", name, allocated, len(in))
		}
	}
}

func TestSmallValueDoesNotKeepItsRow(t *testing.T) {
	r, err := recordfile.NewReader(strings.NewReader("key,value,other\n"+strings.Repeat("k,v,"+strings.Repeat("x", 1<<18)+"\n", 40)), recordfile.Options{Value: "value"})
	if err != nil {
		t.Fatal(err)
	}
	live := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := live()
	var kept []recordfile.Record
	for rec, err := r.Next(); err == nil; rec, err = r.Next() {
		kept = append(kept, rec)
	}
	if grown := live() - before; len(kept) != 40 || grown > 4<<20 {
		t.Errorf("%d values of one byte keep %d bytes in memory", len(kept), grown)
	}
	runtime.KeepAlive(r)
	runtime.KeepAlive(kept)
}

// BenchmarkWideRecord shows that the throughput does not depend on the number of fields.
func BenchmarkWideRecord(b *testing.B) {
	for _, n := range []int{4000, 40_000} {
		for format, in := range map[string]string{
			"JSON": `{` + repeatNumbered(`"c%d":1,`, n) + `"key":"k"}`,
			"CSV":  repeatNumbered("c%d,", n) + "key\n" + repeatNumbered("%d,", n) + "k\n",
		} {
			b.Run(fmt.Sprintf("%s/%d", format, n), func(b *testing.B) {
				b.ReportAllocs()
				b.SetBytes(int64(len(in)))
				for b.Loop() {
					if found, recordErrs, _, err := readAll(strings.NewReader(in), recordfile.Options{Columns: true}); len(found) != 1 {
						b.Fatal(recordErrs, err)
					}
				}
			})
		}
	}
}
