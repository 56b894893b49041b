package recordfile_test

import (
	"fmt"
	"strings"
	"testing"

	"cartwheel/internal/tools/recordfile"
)

func TestTypedRecordsRoundTrip(t *testing.T) {
	const text = `{"key":"a","datatype":"counter","value":-9223372036854775808,"expires":"2030-01-31T12:00:00.5Z"}
{"key_base64":"/w==","datatype":"set","value":["","<я>\n"]}
{"key":"c","datatype":"gset","value":[]}
{"key":"d","datatype":"map","value":{"_flag":false,"a_b_register":"x","m_map":{"n_counter":1,"s_set":["a"]}}}
{"key":"e","datatype":"hll","value":0,"sketch":"Dg=="}
`
	records, recordErrs, _, err := readAll(strings.NewReader(text), recordfile.Options{})
	var out strings.Builder
	for _, r := range records {
		if err := recordfile.NewWriter(&out).Write(r); err != nil || r.Typed == nil {
			t.Errorf("%+v: %v", r, err)
		}
	}
	if out.String() != text || recordErrs != nil || err != nil {
		t.Errorf("got\n%s%q, %v", &out, recordErrs, err)
	}
}

func TestInvalidTypedRecords(t *testing.T) {
	deep := strings.Repeat(`{"m_map":`, 16) + "{}" + strings.Repeat("}", 16)
	for fields, want := range map[string]string{
		`"datatype":"user","value":1`:                            "must be counter, set",
		`"sketch":"Dg==","value":1`:                              "must be counter, set",
		`"datatype":1,"value":1`:                                 "cannot be a JSON number",
		`"datatype":"counter"`:                                   "64-bit integer",
		`"datatype":"counter","value":"5"`:                       "64-bit integer",
		`"datatype":"counter","value":null`:                      "64-bit integer",
		`"datatype":"counter","value":1.5`:                       "64-bit integer",
		`"datatype":"counter","value":9223372036854775808`:       "64-bit integer",
		`"datatype":"counter","value":1,"meta":{"a":"b"}`:        "can have only",
		`"datatype":"counter","siblings":[{"value":1}]`:          "can have only",
		`"datatype":"hll","value":1`:                             `needs "sketch"`,
		`"datatype":"set","value":{}`:                            "array of strings",
		`"datatype":"set","value":[null]`:                        "must be a string",
		`"datatype":"set","value":["\ud800"]`:                    "surrogate",
		`"datatype":"map","value":{"counter":1}`:                 "ends with _counter",
		`"datatype":"map","value":{"a_flag":"enable"}`:           "true or false",
		`"datatype":"map","value":{"a_flag":true,"a_flag":true}`: "occurs twice",
		`"datatype":"map","value":` + deep:                       "16 levels",
	} {
		records, recordErrs, _, err := readAll(strings.NewReader(`{"key":"k",`+fields+"}\n"+`{"key":"next","value":1}`), recordfile.Options{})
		if len(records) != 1 || err != nil || !strings.Contains(fmt.Sprint(recordErrs), want) {
			t.Errorf("%s: %d records, %q, %v; want %s", fields, len(records), recordErrs, err, want)
		}
	}
}

func TestDataTypeIsUserDataWithValueOrColumns(t *testing.T) {
	for _, o := range []recordfile.Options{{Value: "value"}, {Value: "datatype"}, {Columns: true}} {
		records, recordErrs, _, err := readAll(strings.NewReader(`{"key":"k","datatype":"counter","sketch":1,"value":1}`), o)
		if len(records) != 1 || records[0].Typed != nil || len(records[0].Values) != 1 {
			t.Errorf("%+v: %+v, %q, %v", o, records, recordErrs, err)
		}
	}
}
