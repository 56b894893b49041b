package recordfile_test

import (
	"bytes"
	"compress/gzip"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"

	"cartwheel/client"
	"cartwheel/internal/tools/recordfile"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

// readAll returns the valid records, the errors of the invalid records, the detected format, and
// any fatal error.
func readAll(in io.Reader, opts recordfile.Options) (found []recordfile.Record, recordErrs []string, form string, err error) {
	r, err := recordfile.NewReader(in, opts)
	if err != nil {
		return nil, nil, "", err
	}
	for {
		rec, err := r.Next()
		if errors.Is(err, io.EOF) {
			return found, recordErrs, r.Format(), nil
		}
		if recordErr, ok := errors.AsType[*recordfile.Error](err); ok {
			recordErrs = append(recordErrs, recordErr.Error())
			continue
		}
		if err != nil {
			return found, recordErrs, r.Format(), err
		}
		found = append(found, rec)
	}
}

// samplePairs holds keys and values that the formats escape differently.
var samplePairs = [][2]string{
	{"anna", "milk"}, {"zoë", "sugar, 2 kg"}, {"007", "1.50"}, {"q", `say "hi"`}, {"l", "two\nlines"}, {"cr", "two\r\nlines\r"}, {"e", ""},
	{"tab", "a\tb;c|d"}, {" blank ", " x "}, {"я", "😀\u2028"}, {"{", "[1]"},
}

// formatTable formats samplePairs as a table. If quote is true, it quotes every cell.
func formatTable(header, sep, end string, quote bool) string {
	cell := func(s string) string {
		if quote || strings.ContainsAny(s, "\"\r\n"+sep) {
			return `"` + strings.ReplaceAll(s, `"`, `""`) + `"`
		}
		return s
	}
	b := strings.ReplaceAll(header, ",", sep) + end
	for _, d := range samplePairs {
		b += cell(d[0]) + sep + cell(d[1]) + end
	}
	return b
}

func sampleFiles(t *testing.T) map[string]string {
	t.Helper()
	var lines, commas, escaped bytes.Buffer
	var list []map[string]string
	for _, d := range samplePairs {
		m := map[string]string{"key": d[0], "value": d[1]}
		list = append(list, m)
		b, err := json.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&lines, "%s\n", b)
		fmt.Fprintf(&commas, "%s,\r\n", b)
		for _, r := range string(b) {
			if r < 0x80 || r > 0xffff {
				escaped.WriteRune(r)
			} else {
				fmt.Fprintf(&escaped, `\u%04x`, r)
			}
		}
		escaped.WriteByte('\n')
	}
	array, err := json.Marshal(list)
	if err != nil {
		t.Fatal(err)
	}
	pretty, err := json.MarshalIndent(list, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	objects := strings.NewReplacer("\n  {", "\n{", "\n  }", "\n}").Replace(strings.Trim(string(pretty), "[]"))
	return map[string]string{
		"JSON lines": lines.String(), "JSON lines, escaped": escaped.String(), "JSON lines with commas": commas.String(), "JSON lines, last one open": strings.TrimSpace(lines.String()),
		"array": string(array), "indented array": string(pretty), "indented objects": strings.TrimSpace(objects),
		"CSV": formatTable("key,value", ",", "\n", false), "CSV, CR LF": formatTable("Key,VALUE", ",", "\r\n", false), "CSV in quotes": formatTable(`"key","value"`, ",", "\r\n", true),
		"semicolons": formatTable("key,value", ";", "\r\n", false), "sep=": "sep=;\r\n" + formatTable("key,value", ";", "\r\n", false), "TSV": formatTable("key,value", "\t", "\n", false),
		"title": "Fruit of 2026\n\n;;\n" + formatTable("key,value", ";", "\n", false), "empty rows": formatTable("key,value", ",", "\n", false) + ",\n\n,,\n", "empty columns": formatTable("key,value,,", ",", ",\n", false),
	}
}

// The same data gives the same records in every format, compression and encoding.
func TestAllFormatsGiveEqualRecords(t *testing.T) {
	utf16 := func(e unicode.Endianness, mark unicode.BOMPolicy) func(string) string {
		return func(s string) string {
			out, err := unicode.UTF16(e, mark).NewEncoder().String(s)
			if err != nil {
				t.Fatal(err)
			}
			return out
		}
	}
	packings := map[string]func(string) string{
		"":     func(s string) string { return s },
		"mark": func(s string) string { return "\uFEFF" + s },
		"gzip": func(s string) string {
			var b bytes.Buffer
			z := gzip.NewWriter(&b)
			if _, err := io.WriteString(z, s); err != nil || z.Close() != nil {
				t.Fatal(err)
			}
			return b.String()
		},
		"zstd": func(s string) string {
			z, err := zstd.NewWriter(nil)
			if err != nil {
				t.Fatal(err)
			}
			return string(z.EncodeAll([]byte(s), nil))
		},
		"UTF-16 little": utf16(unicode.LittleEndian, unicode.UseBOM), "UTF-16 big": utf16(unicode.BigEndian, unicode.UseBOM),
	}
	for form, text := range sampleFiles(t) {
		for packing, pack := range packings {
			for way, reader := range map[string]func(io.Reader) io.Reader{"whole": func(r io.Reader) io.Reader { return r }, "in halves": iotest.HalfReader} {
				found, recordErrs, _, err := readAll(reader(strings.NewReader(pack(text))), recordfile.Options{})
				if err != nil || recordErrs != nil || len(found) != len(samplePairs) {
					t.Errorf("%s, %s, %s: %d records, %q, %v", form, packing, way, len(found), recordErrs, err)
					continue
				}
				for i, d := range samplePairs {
					want := []client.Value{{ContentType: recordfile.TextType, Body: []byte(d[1])}}
					if found[i].Key != d[0] || !reflect.DeepEqual(found[i].Values, want) {
						t.Errorf("%s, %s, %s: %q: %+v", form, packing, way, d[0], found[i])
					}
				}
			}
		}
	}
}

// Options select the key and value columns, and --columns builds the same object from a table as
// from JSON.
func TestColumns(t *testing.T) {
	const table = "id;Name;price;\n7;Zoë \"\"Z\"\" <z>;1.50;\n"
	csv := strings.Replace(table, `Zoë ""Z"" <z>`, `"Zoë ""Z"" <z>"`, 1)
	array := `[{"id": 7, "Name": "Zo\u00eb \"Z\" <z>", "price": "1.50"}]`
	for _, tc := range []struct {
		opts              recordfile.Options
		body, contentType string
		form              string // expected format of the CSV input
	}{
		{recordfile.Options{Key: "id", Columns: true}, `{"Name":"Zoë \"Z\" <z>","price":"1.50"}`, recordfile.JSONType, "CSV with semicolons"},
		{recordfile.Options{Key: "ID", Value: "price"}, "1.50", recordfile.TextType, `CSV with semicolons, ignoring the columns "Name"`},
	} {
		for _, in := range []string{csv, array} {
			found, recordErrs, form, err := readAll(strings.NewReader(in), tc.opts)
			if err != nil || recordErrs != nil || len(found) != 1 || found[0].Key != "7" || string(found[0].Values[0].Body) != tc.body || found[0].Values[0].ContentType != tc.contentType {
				t.Errorf("%+v: %+v, %q, %v", tc.opts, found, recordErrs, err)
			}
			if in == csv && form != tc.form {
				t.Errorf("%+v: form %q", tc.opts, form)
			}
		}
	}
	// A table can set the same parts of a value as JSON.
	found, recordErrs, _, err := readAll(strings.NewReader("key,value,value_base64,content_type,meta.Source\na,x,,a/b,m\nb,,AP8=,,\n"), recordfile.Options{})
	want := []client.Value{{ContentType: "a/b", Body: []byte("x"), Meta: map[string]string{"Source": "m"}}, {ContentType: recordfile.BinaryType, Body: []byte("\x00\xff")}}
	if err != nil || recordErrs != nil || len(found) != 2 || !reflect.DeepEqual(append(found[0].Values, found[1].Values...), want) {
		t.Errorf("%+v, %q, %v", found, recordErrs, err)
	}
}

// A problem with the file as a whole is reported before any record is returned.
func TestFilesThatAreRefused(t *testing.T) {
	for in, want := range map[string]string{
		"id,name\n1,a\n":           `line 1: the header has no "key" column, only "id", "name"; choose the key column, for example with --key id`,
		"key,name,age\nk,a,1\n":    `line 1: there is no "value" column, only "name", "age"; use --columns to store all columns`,
		"\n\nkey,value,Value\n":    `line 3: columns 2 and 3 are both named "Value"; rename one`,
		"nonsense\nno\n":           "line 1: this line is neither a JSON object nor a table header",
		"sep=;\n":                  "the input has no header and no records",
		"key\nk1\n":                "the table has a key column but no value column",
		"key,caf\xe9\nk,x\n":       "line 1: the text is not valid UTF-8; specify the file's encoding with --encoding",
		"\x00\x00\x00\x00":         "NUL bytes",
		"key,\"value\nk1,a\n":      "a quoted column name is not closed on this line",
		"\x1f\x8b\x08":             "the gzip data is truncated",
		"\x28\xb5\x2f\xfd\x00\x00": "the zstd data is truncated",
	} {
		found, recordErrs, _, err := readAll(strings.NewReader(in), recordfile.Options{})
		if err == nil || !strings.Contains(err.Error(), want) || found != nil || recordErrs != nil {
			t.Errorf("%q: %v, %q, %v, want %q", in, found, recordErrs, err, want)
		}
	}
	for _, tc := range []struct {
		opts recordfile.Options
		want string
	}{
		{recordfile.Options{Key: "name"}, `the column "name" given by --key does not exist; the columns are "key", "value"`},
		{recordfile.Options{Value: "name"}, `the column "name" given by --value does not exist; the columns are "key", "value"`},
		{recordfile.Options{Encoding: "latin"}, `unknown encoding "latin"`},
	} {
		if _, _, _, err := readAll(strings.NewReader("key,value\n"), tc.opts); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%+v: %v", tc.opts, err)
		}
	}
}

// An invalid record does not affect other records, and is never returned in an altered form.
func TestInvalidRecordsAreSkipped(t *testing.T) {
	for _, tc := range []struct {
		in    string
		keys  string
		flaws []string // substrings of the expected errors
		err   string
	}{
		{"key,value\na,5\" pipe\nb,1\n", "b", []string{`line 2: column "value" contains a " but is not quoted`}, ""},
		{"key,value\n5\" pipe,\"notes\nx,1\nend\"\nb,1\n", "b", []string{`lines 2 to 4: column "key" contains a " but is not quoted`}, ""},
		{"key,value\na,\"x\"y\nb,1\n", "b", []string{`line 2: column "value" has text after its closing quote`}, ""},
		{"key,value\na,\"ë\xff\nc,d\n\"\nb,1\n", "b", []string{`lines 2 to 4: column "value": the text is not valid UTF-8`}, ""},
		{"key,value\nzo\xeb,x\nb,1\n", "b", []string{`line 2: column "key": the text is not valid UTF-8; specify the file's encoding`}, ""},
		{"key,value\nb,ë\na\xc3,\xa9\n", "b", []string{`line 3: column "key": the text is not valid UTF-8`}, ""},
		{"key,value\na\nb,1,2\n,3\nc,4\n", "c", []string{"line 2: the row has fewer fields", "line 3: the row has more fields than the header has columns; put quotes around any field that contains a comma", `line 4: the key (column "key") is empty`}, ""},
		{"key,value\na,1\nb,\"x\nc,2\n", "a", nil, `the quoted field on line 3, column "value", is not closed`},
		{"key,value_base64\na,?\n", "", []string{`"value_base64" is not valid base64`}, ""},
		{"{\"key\":\"a\",\"value\":1}\n\x00\x00\x00", "a", []string{"line 2: found NUL bytes"}, ""},
		{"{\"key\":\"a\",\"value\":1}\n{\x00\"\x00}\x00\n\x00", "a", []string{"line 2: found NUL bytes", "line 3: found NUL bytes"}, ""},
		{"{\"key\":\"zo\xeb\",\"value\":\"ë\"}\n{\"key\":\"b\",\"value\":1}\n", "b", []string{"line 1: the text is not valid UTF-8; specify the file's encoding"}, ""},
		{"log: begins\n{\"key\":\"a\",\"value\":1}\n", "a", []string{"line 1: each line must be one JSON object"}, ""},
		{`[{"key":"a","value":1},` + "\n" + `{"key":"b"},{"key":"c","value":[{"x":"]}"}]}`, "ac", []string{`object 2 (line 2): the record has neither "value"`}, "the JSON array is not closed after object 3 (line 2), so the file is truncated"},
		{`[{"key":"a","value":1},{"key":"b","val`, "a", nil, "object 2 (line 1) is not closed: the file is truncated"},
		{`["a","b"]`, "", nil, `expected a JSON object but found '"'`},
		{"[{\"key\":\"a\",\"value\":1},\x00\x00", "a", nil, "NUL bytes"},
		{"{\"key\":\"" + strings.Repeat("x", recordfile.MaxRecordBytes) + "\"}\n{\"key\":\"b\",\"value\":1}", "b", []string{"line 1: the record is longer than 32 MiB"}, ""},
		{"[{\"key\":\"" + strings.Repeat("x", recordfile.MaxRecordBytes) + "\"},{\"key\":\"b\",\"value\":1}]", "b", []string{"object 1 (line 1): the record is longer than 32 MiB"}, ""},
		{"\xff\xfe{\x00\"\x00\x00\xd8}\x00", "", []string{"characters that are not valid"}, ""},
	} {
		found, recordErrs, _, err := readAll(strings.NewReader(tc.in), recordfile.Options{})
		keys := ""
		for _, r := range found {
			keys += r.Key
		}
		good := keys == tc.keys && len(recordErrs) == len(tc.flaws) && (err != nil) == (tc.err != "") && (err == nil || strings.Contains(err.Error(), tc.err))
		for i := 0; good && i < len(recordErrs); i++ {
			good = strings.Contains(recordErrs[i], tc.flaws[i])
		}
		if !good {
			t.Errorf("%.80q: keys %q, %q, %v", tc.in, keys, recordErrs, err)
		}
	}
}

// Truncated or corrupt compressed data causes an error, and never a partial last record.
func TestCorruptCompressedInput(t *testing.T) {
	var plain, packed bytes.Buffer
	for i := range 10_000 {
		fmt.Fprintf(&plain, "k%d,v%d\n", i, i*i*i)
	}
	z := gzip.NewWriter(&packed)
	if _, err := io.WriteString(z, "key,value\n"+plain.String()); err != nil || z.Close() != nil {
		t.Fatal(err)
	}
	whole := packed.String()
	for name, tc := range map[string]struct{ in, want string }{
		"cut off":      {whole[:len(whole)/2], "the gzip data is truncated"},
		"checksum":     {whole[:len(whole)-8] + "xxxx" + whole[len(whole)-4:], "the gzip checksum does not match"},
		"more follows": {whole + "more of another kind", "the gzip data is followed by other data"},
	} {
		found, recordErrs, _, err := readAll(strings.NewReader(tc.in), recordfile.Options{})
		if err == nil || !strings.Contains(err.Error(), tc.want) || recordErrs != nil || len(found) == 0 {
			t.Errorf("%s: %d records, %q, %v", name, len(found), recordErrs, err)
		}
		for i, r := range found {
			if want := fmt.Sprint(i * i * i); string(r.Values[0].Body) != "v"+want {
				t.Errorf("%s: record %d has %q", name, i, r.Values[0].Body)
			}
		}
	}
	// A read error of the input is not reported as corruption.
	boom := errors.New("boom")
	if _, _, _, err := readAll(io.MultiReader(strings.NewReader(whole[:100]), iotest.ErrReader(boom)), recordfile.Options{}); !errors.Is(err, boom) {
		t.Errorf("got %v", err)
	}
}

func TestNamedEncoding(t *testing.T) {
	found, recordErrs, form, err := readAll(strings.NewReader("key;value\nzo\xeb;5 \x80\n"), recordfile.Options{Encoding: "latin1"})
	if err != nil || recordErrs != nil || len(found) != 1 || found[0].Key != "zoë" || string(found[0].Values[0].Body) != "5 €" || form != "CSV with semicolons, windows-1252" {
		t.Errorf("%+v, %q, %q, %v", found, recordErrs, form, err)
	}
}

func TestByteOrderMarkOverridesTheNamedEncoding(t *testing.T) {
	for _, actual := range []encoding.Encoding{unicode.UTF8BOM, unicode.UTF16(unicode.BigEndian, unicode.UseBOM)} {
		file, err := actual.NewEncoder().String("key,value\nzoë,5 €\n")
		if err != nil {
			t.Fatal(err)
		}
		expectRecords(t, file, recordfile.Options{Encoding: "latin1"}, "zoë=5 €")
	}
}

func TestUTF16WithoutMarkNeedsItsName(t *testing.T) {
	for name, order := range map[string]unicode.Endianness{"utf-16le": unicode.LittleEndian, "utf-16be": unicode.BigEndian} {
		for form, text := range sampleFiles(t) {
			file, err := unicode.UTF16(order, unicode.IgnoreBOM).NewEncoder().String(text)
			if err != nil {
				t.Fatal(err)
			}

			rows, problems := readRows(file, recordfile.Options{})
			if rows != "" || !strings.Contains(problems, "--encoding utf-16le") {
				t.Errorf("%s in %s: got %q and the errors %q", form, name, rows, problems)
			}

			want, _ := readRows(text, recordfile.Options{})
			if rows, problems := readRows(file, recordfile.Options{Encoding: name}); rows != want || problems != "" {
				t.Errorf("%s with --encoding %s: got %q and the errors %q", form, name, rows, problems)
			}
		}
	}
}

// The parser reads the same rows as encoding/csv. Inputs with CR are skipped, because encoding/csv
// changes their line endings.
func FuzzTable(f *testing.F) {
	for form, text := range map[string]string{"a": "k,v\n", "b": "\"a\"\"b\",\"c\nd\"\n\n\"\",x\n", "c": "a,\"b\"c\n", "d": "a,b\"c\nd,e\n", "": " ,", "e": "a,\"b"} {
		f.Add(text + form)
	}
	f.Fuzz(func(t *testing.T, rows string) {
		if strings.ContainsAny(rows, "\r\x00\uFFFD") || strings.ToValidUTF8(rows, "") != rows {
			return
		}
		std := csv.NewReader(strings.NewReader(rows))
		std.FieldsPerRecord = 2
		var want [][]string
		for {
			row, err := std.Read()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil { // other tests cover invalid rows
				return
			}
			if strings.Contains(row[0], "key") || strings.ContainsAny(row[0], "GST") { // perhaps a repeated header or a row of sums
				return
			}
			if row[0] != "" {
				want = append(want, row)
			}
		}
		found, recordErrs, _, err := readAll(strings.NewReader("key,value\n"+rows), recordfile.Options{})
		if err != nil || len(found) != len(want) {
			t.Fatalf("%q: %d records, %q, %v, want %q", rows, len(found), recordErrs, err, want)
		}
		for i, row := range want {
			if found[i].Key != row[0] || string(found[i].Values[0].Body) != row[1] {
				t.Fatalf("%q: %+v, want %q", rows, found[i], row)
			}
		}
	})
}

func TestAdviceForInputWithoutKeys(t *testing.T) {
	for _, tc := range []struct{ in, says, omits string }{
		{"species,note,tag\na,,1\na,\"x\ny\",2\n", "with --key tag,", "species,"},
		{"species;island\na;x\na;y\nb;x\n", "--key COLUMN,COLUMN", "--key species"},
		{"id,name\n1,a\n\n2\n", "with --key id,", "COLUMN"},
		{`{"_index":"i","_id":"1","_source":{"a":1}}`, "Elasticsearch document, so use --key _id --value _source", "to_entries"},
		{`{"de":"Germany","fr":"France"}`, "jq -c 'to_entries[]'", "Elasticsearch"},
		{"{\n\"de\": {\"cities\": [{}]},\n\"fr\": {}\n}\n", "jq -c 'to_entries[]'", "Elasticsearch"},
		{"{\"id\":1}\n{\"id\":2}\n", "use --key", "to_entries"},
	} {
		r, err := recordfile.NewReader(strings.NewReader(tc.in), recordfile.Options{})
		if err == nil {
			if s := r.Suggestion(); s != nil {
				t.Errorf("%q: %v", tc.in, s)
			}
			_, err = r.Next()
		}
		if text := fmt.Sprint(err); !strings.Contains(text, tc.says) || strings.Contains(text, tc.omits) {
			t.Errorf("%q: got %q, want %q without %q", tc.in, text, tc.says, tc.omits)
		}
	}
}
