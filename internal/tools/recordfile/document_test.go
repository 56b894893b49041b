package recordfile_test

import (
	"strings"
	"testing"

	"cartwheel/internal/tools/recordfile"
)

var keyID = recordfile.Options{Key: "id"}

func TestDocumentsNeedOnlyTheirKey(t *testing.T) {
	const anna, bert = `{"id":1,"name":"Anna","expires":"never"}`, `{"meta":{"n":1.50},"ID":"b","tags":[{"value":1}]}`
	for _, in := range []string{anna + "\n" + bert, "[" + anna + ",\r\n" + bert + "]", "{\n" + anna[1:] + bert} {
		expectRecords(t, in, keyID, `1={"name":"Anna","expires":"never"}`, `b={"meta":{"n":1.50},"tags":[{"value":1}]}`)
	}
	expectRecords(t, `{"a":{"b":7}}`, recordfile.Options{Key: "/a/b"}, `7={"a":{"b":7}}`)
	expectRecords(t, `{"value":"v","n":1}`, recordfile.Options{Key: "value"}, `v={"n":1}`)
}

func TestRecordsAreNotTakenForDocuments(t *testing.T) {
	long := strings.Repeat("x", 100_000)
	expectRecords(t, `{"id":1,"Value":"`+long+`"}`, keyID, "1="+long)
	expectRecords(t, `{"id":1,"value_base64":"YQ=="}`, keyID, "1=a")
	expectRecords(t, `{"id":1,"siblings":[{"value":"a"}]}`, keyID, "1=a")

	expectRefusal(t, `{"id":1,"name":"Anna","value":3}`, keyID, "use --columns")
	expectRefusal(t, `{"key":"k","valeu":3}`, recordfile.Options{}, "use --columns")
}

func TestExportsOfDatabasesAreNotTakenForDocuments(t *testing.T) {
	const mongoDocument = `{"_id":{"$oid":"0a"},"id":1}`
	if rows, problems := readRows(mongoDocument, keyID); rows != "" || problems == "" {
		t.Errorf("got %q, %q", rows, problems)
	}
}

func TestDocumentsAndRecordsAreNotMixed(t *testing.T) {
	const document, record = `{"id":1,"name":"a"}` + "\n", `{"id":2,"value":"b"}` + "\n"
	for in, want := range map[string]string{document + record: "1\t{\"name\":\"a\"}\n", record + document: "2\tb\n"} {
		rows, problems := readRows(in, keyID)
		if rows != want || !strings.HasPrefix(problems, "line 2: ") || !strings.Contains(problems, "use --columns") {
			t.Errorf("%s: got %q, %q", in, rows, problems)
		}
	}
}
