package recordfile_test

import (
	"strings"
	"testing"
	"testing/iotest"

	"cartwheel/internal/tools/recordfile"
)

func TestLineEndingsDoNotDependOnHowAPipeDeliversThem(t *testing.T) {
	for _, end := range []string{"\r", "\r\n", "\n"} {
		text := strings.Join([]string{"key,value", "a,1", "b,2", ""}, end)

		found, problems, _, err := readAll(iotest.OneByteReader(strings.NewReader(text)), recordfile.Options{})
		if len(found) != 2 || len(problems) > 0 || err != nil {
			t.Errorf("%q: %d records, %q, %v", end, len(found), problems, err)
		}
	}
}

func TestRecordThatDecodingWouldAlterFails(t *testing.T) {
	for _, line := range []string{
		`{"key":"k","value":"v","meta":{"a":"x\ud83d"}}`,
		`{"key":"k","value":"v","meta":{"a":"1","a":"2"}}`,
		`{"key":"k","datatype":"map","value":{"\ud83d_counter":1}}`,
	} {
		found, problems, _, err := readAll(strings.NewReader(line), recordfile.Options{})
		if len(found) > 0 || len(problems) != 1 || err != nil {
			t.Errorf("%s: %d records, %q, %v", line, len(found), problems, err)
		}
	}
}
