package recordfile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/tools/recordfile"
)

// readRows returns the valid records of a table as lines of unquoted TSV, and all errors.
func readRows(file string, opts recordfile.Options) (rows, problems string) {
	found, errs, _, err := readAll(strings.NewReader(file), opts)
	for _, record := range found {
		rows += fmt.Sprintf("%s\t%s\n", record.Key, record.Values[0].Body)
	}
	if err != nil {
		errs = append(errs, err.Error())
	}
	return rows, strings.Join(errs, "\n")
}

func TestLiteralQuotesLoadWholeOrFail(t *testing.T) {
	cells := []string{`x`, `"x`, `x"`, `"x"`, `"x" y`, `x "y" z`, `"`}
	for _, key := range cells {
		for _, first := range cells {
			for _, last := range cells {
				want := key + "\t" + first + "\nb\t2\nc\t" + last + "\n"
				file := "key\tvalue\n" + want

				rows, problems := readRows(file, recordfile.Options{LiteralQuotes: true})
				if rows != want || problems != "" {
					t.Errorf("%q with literal quotes: got %q and the errors %q", file, rows, problems)
				}

				rows, problems = readRows(file, recordfile.Options{})
				if strings.Contains(problems, "--literal-quotes") != strings.Contains(file, `"`) {
					t.Errorf("%q: the errors are %q", file, problems)
				}
				for row := range strings.Lines(rows) {
					if !slices.Contains(slices.Collect(strings.Lines(want)), row) {
						t.Errorf("%q: the row %q was misread", file, row)
					}
				}
			}
		}
	}
}

func TestQuotingOfCSVInTSV(t *testing.T) {
	const doubtful = "a\t\"x\"\nb\t\"1\t2\n3\"\n"
	expectRecords(t, "key\tvalue\n"+doubtful, recordfile.Options{CSVQuotes: true}, "a=x", "b=1\t2\n3")
	expectRecords(t, "\"key\"\t\"value\"\n"+doubtful, recordfile.Options{}, "a=x", "b=1\t2\n3")
	expectRefusal(t, "key\tvalue\n"+doubtful, recordfile.Options{}, "--literal-quotes=false")

	const spreadsheet = "key\tvalue\r\na\t\"Meier, Anna\"\r\nb\t\"x;y\"\r\nc\t\"1\n2\"\r\nd\t\"5\"\"\"\r\n"
	expectRecords(t, spreadsheet, recordfile.Options{}, "a=Meier, Anna", "b=x;y", "c=1\n2", `d=5"`)
}

func TestLiteralQuotesInTheHeader(t *testing.T) {
	const file = "key\tsize in \"\na\t5\n"
	_, _, _, err := readAll(strings.NewReader(file), recordfile.Options{Columns: true})
	if err == nil || !strings.Contains(err.Error(), "--literal-quotes") {
		t.Errorf("the error is %v", err)
	}

	rows, _ := readRows(file, recordfile.Options{Columns: true, LiteralQuotes: true})
	if want := "a\t" + `{"size in \"":"5"}` + "\n"; rows != want {
		t.Errorf("got %q, want %q", rows, want)
	}
}

func TestLiteralQuotesDoNotProtectASeparator(t *testing.T) {
	_, got, _, err := readAll(strings.NewReader("key\tvalue\na\t\"x\ty\"\n"), recordfile.Options{LiteralQuotes: true})
	want := []string{"line 2: the row has more fields than the header has columns; with --literal-quotes, no field can contain a tab"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v", got, err)
	}
}
