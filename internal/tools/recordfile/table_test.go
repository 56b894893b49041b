package recordfile_test

import (
	"strings"
	"testing"

	"cartwheel/internal/tools/recordfile"
)

func TestNoCellIsDroppedOrMisread(t *testing.T) {
	type options = recordfile.Options
	const cars = "\"\",\"mpg\",\"serial\"\n\"Alder\",21,\"s1\"\n"

	for _, tc := range []struct {
		in      string
		opts    options
		rows    string
		problem string // part of the errors; empty if there must be none
	}{
		{"key,value,currency\ntea,3,EUR\n", options{}, "", `no place for the columns "currency"; use --columns`},
		{"key,value_base64,n\na,YQ==,1\n", options{}, "", "or remove the other columns"},
		{"key,value,currency\ntea,3,EUR\n", options{Value: "value"}, "tea\t3\n", ""},
		{"a,b,value\n1,2,3\n", options{Key: "a,b"}, "1|2\t3\n", ""},

		{cars, options{Key: "serial", Columns: true}, "s1\t" + `{"unnamed_1":"Alder","mpg":"21"}` + "\n", ""},
		{cars, options{Key: "unnamed_1", Columns: true}, "Alder\t" + `{"mpg":"21","serial":"s1"}` + "\n", ""},
		{cars, options{Key: "serial", Value: "Unnamed_1"}, "s1\tAlder\n", ""},
		{cars, options{Key: "serial", Value: "mpg"}, "s1\t21\n", ""},
		{cars, options{}, "", "with --key unnamed_1"},
		{",n\n0,a\n1,a\n", options{}, "", "with --key unnamed_1"},
		{",key\n7,a\n", options{Numbers: []string{"unnamed_1"}}, "a\t" + `{"unnamed_1":7}` + "\n", ""},
		{",key,value\n0,a,1\n", options{}, "", "line 2: column 1 has text but no name; use --columns"},
		{",key,unnamed_1\n0,a,1\n", options{Columns: true}, "", `columns 1 and 3 are both named "unnamed_1"`},
		{";Prices;;\n;key;;value;\n;a;;1;\n", options{}, "a\t1\n", ""},
		{";Prices;;\n;key;;n;\n;a;;1;\n", options{Columns: true}, "a\t" + `{"n":"1"}` + "\n", ""},

		{"key,value\na,1\n\uFEFFkey,value\nb,2\n", options{}, "a\t1\nb\t2\n", "line 3: the row repeats the header"},
		{"key,value\nkey,1\n", options{}, "key\t1\n", ""},

		{"key,value\na,1\nTotal,1\n,\n", options{}, "a\t1\n", "line 3: the last row is named like a spreadsheet's row of sums"},
		{"key,value\na,1\nSum,2\nTotal,3\n", options{}, "a\t1\nSum\t2\n", "line 4: the last row"},
		{"key,value\na,1\nTotal,2\nb,3\n", options{}, "a\t1\nTotal\t2\nb\t3\n", ""},
		{"key,value\na,1\nTotal,2\nb\n", options{}, "a\t1\nTotal\t2\n", "line 4: the row has fewer fields"},
		{"key,value\nTotal,1\n", options{}, "Total\t1\n", ""},
		{"value,key\nTotal,a\nTotal,b\n", options{}, "a\tTotal\nb\tTotal\n", ""},
	} {
		rows, problems := readRows(tc.in, tc.opts)
		if rows != tc.rows || !strings.Contains(problems, tc.problem) || tc.problem == "" && problems != "" {
			t.Errorf("%q with %+v: got %q and the errors %q", tc.in, tc.opts, rows, problems)
		}
	}
}
