package batch

import (
	"fmt"
	"strings"
	"testing"
)

func TestDecoderKeepsNoMetadataBeyondTheLimit(t *testing.T) {
	var names strings.Builder
	for i := range 10_000 {
		fmt.Fprintf(&names, `"n%d":"",`, i)
	}
	d := lineDecoder{maxMetadata: 1000}
	for _, metadata := range []string{`"indexes":{"a_int":[` + strings.Repeat("1,", 10_000) + `1]}`, `"meta":{` + names.String() + `"a":""}`} {
		f, err := d.decodeFields([]byte(`{` + metadata + `,"key":"k"}`))
		if kept := len(f.meta) + len(f.indexes["a_int"]); err != nil || f.key == nil || kept > 1000 || !d.hasTooMuchMetadata() {
			t.Errorf("%.30s: the decoder kept %d entries: %v", metadata, kept, err)
		}
	}
	if f, err := d.decodeFields([]byte(`{"meta":{"a":"b"}}`)); err != nil || len(f.meta) != 1 || d.hasTooMuchMetadata() {
		t.Errorf("the next line has the metadata %v: %v", f.meta, err)
	}
}
