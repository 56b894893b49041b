package terms

import (
	"strings"
	"testing"
)

// The Riak-compatible API shows this advice too, but ignores the headers that it names.
func TestAdviceSaysWhereIndexHeadersWork(t *testing.T) {
	for _, cause := range []Cause{NotJSON, Encoded} {
		if advice := (Mismatch{Cause: cause}).Advice(Declaration{Pointers: []string{"/a"}}); !strings.HasSuffix(advice, "X-Cartwheel-Index-NAME headers below /v1") {
			t.Errorf("the advice is %q", advice)
		}
	}
}
