package recordfile_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"cartwheel/internal/tools/recordfile"
)

var (
	fromMongo  = recordfile.Options{From: recordfile.MongoDB}
	fromDynamo = recordfile.Options{From: recordfile.DynamoDB, Key: "id"}
	fromCouch  = recordfile.Options{From: recordfile.CouchDB}
)

const (
	dynamoItem = `{"id":{"S":"a"},"n":{"N":"1.50"}}`
	couchRow   = `{"id":"a","key":"a","value":{"rev":"1-x"},"doc":{"_id":"a","n":1.50}}`
)

// expectRecords checks that the input gives exactly the wanted records, which have the form KEY=VALUE.
func expectRecords(t *testing.T, text string, opts recordfile.Options, want ...string) {
	t.Helper()
	for _, in := range []io.Reader{strings.NewReader(text), iotest.OneByteReader(strings.NewReader(text))} {
		found, recordErrs, _, err := readAll(in, opts)
		var got []string
		for _, r := range found {
			got = append(got, r.Key+"="+string(r.Values[0].Body))
		}
		if err != nil || recordErrs != nil || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s\ngave %s, %q, %v\nwant %s", text, got, recordErrs, err, want)
		}
	}
}

// expectRefusal checks that the input gives no record, and an error with the wanted text.
func expectRefusal(t *testing.T, text string, opts recordfile.Options, want string) {
	t.Helper()
	found, recordErrs, _, err := readAll(strings.NewReader(text), opts)
	if len(found) > 0 || !strings.Contains(fmt.Sprint(recordErrs, err), want) {
		t.Errorf("%.200s\ngave %d records, %q, %v, want %q", text, len(found), recordErrs, err, want)
	}
}

func TestMongoValues(t *testing.T) {
	for in, want := range map[string]string{ // An empty result means that the value is unchanged.
		`{"$numberLong":"9223372036854775807"}`:                      `9223372036854775807`,
		`{"$numberDecimal":"1.234567890123456789012345678901E+40"}`:  `1.234567890123456789012345678901E+40`,
		`[{"$numberInt":"-7"}, {"a": {"$numberDouble":"-0.0"}}, []]`: `[-7,{"a":-0.0},[]]`,
		`{"$date":"2001-09-09T01:46:40Z"}`:                           `"2001-09-09T01:46:40.000Z"`,
		`{"$date":"2001-09-09T03:46:40.5+02:00"}`:                    `"2001-09-09T01:46:40.500Z"`,
		`{"$date":{"$numberLong":"1000000000000"}}`:                  `"2001-09-09T01:46:40.000Z"`,
		`{"$date":"2001-09-09T03:46:40.000+0200"}`:                   `"2001-09-09T01:46:40.000Z"`,
		`{"$date":{"$numberLong":"-1"}}`:                             `"1969-12-31T23:59:59.999Z"`,

		`{"$binary":{"base64":"AAECAwQFBgcICQoLDA0ODw==","subType":"04"}}`: `"00010203-0405-0607-0809-0a0b0c0d0e0f"`,
		`{"$binary":{"base64":"AAECAwQFBgcICQoLDA0ODw==","subType":"00"}}`: "",
		`{"$date":{"$numberLong":"9223372036854775807"}}`:                  "",
		`{"$date":"2001-09-09T01:46:40.0001Z"}`:                            "",
		`{"$numberDouble":"-Infinity"}`:                                    "",
		`{"$numberInt":"1","other":2}`:                                     "",
		`{"zip":"01067","Zip":9007199254740993}`:                           "",
	} {
		if want == "" {
			want = in
		}
		document := `{"_id":{"$oid":"0a"},"v":` + in + "}"
		want = `0a={"_id":"0a","v":` + want + "}"
		expectRecords(t, document+"\n"+document, fromMongo, want, want)
		expectRecords(t, "["+document+","+document+"]", fromMongo, want, want)
	}
	expectRecords(t, `{"_id":{"a":{"$numberInt":"1"}}}`, fromMongo, `{"a":1}={"_id":{"a":1}}`)
	expectRefusal(t, `{"a":1}`, fromMongo, `"_id" is missing`)
	expectRefusal(t, `{"_id":`+strings.Repeat("[", 200)+strings.Repeat("]", 200)+"}", fromMongo, "128 levels")
	expectRefusal(t, "_id,a\n1,2\n", fromMongo, "not JSON")
}

func TestWholeNumbersInKeysHaveOnlyDigits(t *testing.T) {
	for id, key := range map[string]string{
		"2.0": "2", "-1.234567E+06": "-1234567", "2.50": "2.50", "1.00000000000000000001": "1.00000000000000000001", "1E+6000": "1E+6000",
	} {
		document := `{"_id":` + id + "}"
		expectRecords(t, document, fromMongo, key+"="+document)
	}
}

func TestDynamoValues(t *testing.T) {
	for in, want := range map[string]string{
		`{"N":"12345678901234567890123456789012345678"}`:     `12345678901234567890123456789012345678`,
		`{"NS":["-.5", "1E-130"]}`:                           `[-0.5,1E-130]`,
		`{"L":[{"S":"01067"},{"NULL":true},{"BOOL":false}]}`: `["01067",null,false]`,
		`{"L":[{"B":"AA=="},{"BS":["AA=="]},{"SS":["1"]}]}`:  `["AA==",["AA=="],["1"]]`,
		`{"M":{"N":{"S":"1"},"n":{"M":{}}}}`:                 `{"N":"1","n":{}}`,
	} {
		item := `{"Items":` + in + `,"id":{"N":"1.5"}}`
		for _, file := range []string{`{"Item":` + item + "}", `{"Items":[` + item + "]}", "[" + item + "]", item} {
			expectRecords(t, file, fromDynamo, `1.5={"Items":`+want+`,"id":1.5}`)
		}
	}
	expectRefusal(t, `{"Item":{"id":{"N":"x"}}}`, fromDynamo, "does not contain a number")
	expectRefusal(t, `{"itemCount":8}`, fromDynamo, "data directory")
	expectRefusal(t, `{"Metadata":{"WriteTimestampMicros":{"N":"1"}},"Keys":`+dynamoItem+"}", fromDynamo, "incremental")
}

func TestResponses(t *testing.T) {
	const page = "{\r\n \"Count\": 1, \"x\": {\"Items\": [{}]},\n \"Items\" : [\n" + dynamoItem + "\n], \"ConsumedCapacity\": null}"
	expectRecords(t, page+"\n"+page, fromDynamo, `a={"id":"a","n":1.50}`, `a={"id":"a","n":1.50}`)
	expectRecords(t, `{"Items":[],"Count":0}`, fromDynamo)
	for _, in := range []string{couchRow, "{\"total_rows\":1,\"offset\":0,\"rows\":[\r\n" + couchRow + "\r\n]}\n"} {
		expectRecords(t, in, fromCouch, `a={"_id":"a","n":1.50}`)
	}
	for n := 1; n < len(page); n++ {
		if _, recordErrs, _, err := readAll(strings.NewReader(page[:n]), fromDynamo); err == nil && recordErrs == nil {
			t.Errorf("the truncation was not noticed: %q", page[:n])
		}
	}
	for in, want := range map[string]string{
		`{"rows":[{"id":"a","value":{"rev":"1-x"}}]}`: "include_docs=true",
		`{"rows":[{"id":"a","doc":null}]}`:            "was deleted",
		`{"rows":[{"key":"a","error":"not_found"}]}`:  "not_found",
		`{"rows":[],"error":"timeout"}`:               "timeout",
		`{"rows":[1]}`:                                "expected a JSON object",
		`{"rows":[]}` + couchRow:                      `no array "rows"`,
		`{"rows":[],"` + strings.Repeat("x", 1<<20):   "1 MiB",
	} {
		expectRefusal(t, in, fromCouch, want)
	}
}

func TestResponsesAreStreamed(t *testing.T) {
	r, err := recordfile.NewReader(io.MultiReader(strings.NewReader(`{"rows":[`), &endlessReader{text: couchRow + ","}), fromCouch)
	for i := 0; i < 2000 && err == nil; i++ {
		_, err = r.Next()
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestNestedAndCompoundKeys(t *testing.T) {
	const object = `{"a":{"b/c":["x",7]},"p":"1|2","q":"3|4"}`
	for key, want := range map[string]string{"/a/b~1c/1": "7", "P,q": `1\|2|3|4`, "/a/b~1c/0,q": "x|3|4"} {
		expectRecords(t, object, recordfile.Options{Key: key, Columns: true}, want+"="+object)
	}
	expectRefusal(t, object, recordfile.Options{Key: "p,/a/x/y", Columns: true}, `"/a/x/y" given by --key is missing`)
	pair := recordfile.Options{Key: "a,b", Columns: true}
	expectRecords(t, "b,a\n1,2\n", pair, `2|1={"b":"1","a":"2"}`)
	expectRefusal(t, "b,a\n,2\n", pair, `the key (column "b") is empty`)

	// A field with the very name takes precedence.
	expectRecords(t, "a;b;a,b\n1;2;3\n", pair, `3={"a":"1","b":"2"}`)
	expectRecords(t, `{"a":1,"b":2,"a,b":3}`, pair, `3={"a":1,"b":2}`)
	expectRecords(t, `{"a":1,"/a":2}`, recordfile.Options{Key: "/a", Columns: true}, `2={"a":1}`)
}

func FuzzDatabaseExports(f *testing.F) {
	f.Add(`{"Items":[` + dynamoItem + `],"NextToken":"x"}`)
	f.Add(`{"total_rows":2,"rows":[` + couchRow + "]}")
	f.Add(`[{"_id":{"$oid":"0a"},"d":[{"$date":{"$numberLong":"1"}},{"$binary":{"subType":"04"}}]}]`)
	f.Add("[" + consulEntry + `,{"Key":"d/","Flags":1,"Value":null,"Session":"s","Namespace":"n"}]`)
	f.Add(etcdResponse(etcdEmptyEntry, `"more":true,"count":2`) + etcdResponse(etcdEntry, `"count":"1"`))
	f.Add(`{"key":"\n","value":"AP8=","lease":7}`)
	f.Fuzz(func(t *testing.T, in string) {
		for _, opts := range []recordfile.Options{fromMongo, fromDynamo, fromCouch, fromConsul, fromEtcd} {
			found, _, _, err := readAll(strings.NewReader(in), opts)
			if errors.Is(err, io.EOF) {
				t.Errorf("an error looks like the end of the input: %v", err)
			}
			for _, r := range found {
				mustBeJSON := !opts.From.IsKeyValueStore() || r.Values[0].ContentType == recordfile.JSONType
				if r.Key == "" || mustBeJSON && !json.Valid(r.Values[0].Body) {
					t.Errorf("%s: key %q has the value %s", opts.From, r.Key, r.Values[0].Body)
				}
			}
		}
	})
}
