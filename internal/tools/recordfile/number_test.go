package recordfile_test

import (
	"testing"

	"cartwheel/internal/tools/recordfile"
)

func TestNumericColumns(t *testing.T) {
	table := func(cell string) string { return "key;zip;N\nk;01067;" + cell + "\n" }
	for decimal, cells := range map[string]map[string]string{
		"": {
			"0": "0", " -3.50 ": "-3.50", "+.5": "0.5", "5.": "5", "0.125": "0.125", "1E-05": "1E-05", "\u22127": "-7",
			"9007199254740993.00000000000000001": "9007199254740993.00000000000000001", "": "null", "n/a": "null",
		},
		recordfile.DecimalPoint: {"1.234": "1.234", "1,234": "1234", "-1'234'567.5": "-1234567.5"},
		recordfile.DecimalComma: {"1.234": "1234", "1,234": "1.234", "1\u202f234,5e3": "1234.5e3"},
	} {
		for cell, want := range cells {
			expectRecords(t, table(cell), recordfile.Options{Numbers: []string{"n"}, Decimal: decimal}, `k={"zip":"01067","N":`+want+"}")
		}
	}
	const unclear, noNumber = "--decimal", `column "N" is not a number`
	for decimal, cells := range map[string]map[string]string{
		"":                      {"01067": "leading zero", "3,5": unclear, "1.234": unclear, "12%": noNumber, "-": noNumber, "1e": noNumber, "1.2.3": noNumber},
		recordfile.DecimalPoint: {"3,5": unclear, "007": "leading zero"},
		recordfile.DecimalComma: {"3.5": unclear, ",": noNumber},
	} {
		for cell, want := range cells {
			expectRefusal(t, table(cell), recordfile.Options{Numbers: []string{"n"}, Decimal: decimal}, want)
		}
	}
	both := recordfile.Options{Numbers: []string{"key", "n"}}
	expectRecords(t, "key,n\n7,1.234\n", both, `7={"key":7,"n":1.234}`)
	expectRefusal(t, "key,m\n7,1\n", both, `"n" given by --numbers does not exist`)
	expectRefusal(t, `{"key":7,"n":"1"}`, both, "only to CSV")
}
