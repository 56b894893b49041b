package main

import (
	"fmt"
	"strings"
	"testing"

	"cartwheel/node"
)

// "make test" runs this test with the Badger patches, and "make test-plain" without them.
func TestVersionWarnsWithoutPatches(t *testing.T) {
	text := cartwheel(t, "", "version").stdout
	if strings.Contains(text, "a crash can bring back deleted keys even on a healthy disk") == node.Patched() {
		t.Errorf("patched is %t, but the output is:\n%s", node.Patched(), text)
	}
	if text = cartwheel(t, "", "version", "--json").stdout; !strings.Contains(text, fmt.Sprintf(`"badger_patches": %t`, node.Patched())) {
		t.Errorf("patched is %t, but the output is:\n%s", node.Patched(), text)
	}
}

func TestStatusWarnsOfUnpatchedMembers(t *testing.T) {
	startAnswering(t, "/cluster", `{"ring_version":1,"settled":true,"ready":true,"node":"n1","members":[{"name":"n1","status":"member","alive":true}],
		"verdict":{"state":"well","text":"healthy","findings":[]},
		"risks":[{"kind":"zones","what":"there is one zone"},{"kind":"uncorrected","what":"n1 lacks the patches","do":"use make"}]}`)
	got := cartwheel(t, "", "status")
	if got.code != 0 || !strings.HasPrefix(got.stdout, "healthy\nwarning: n1 lacks the patches; use make\nring version") {
		t.Errorf("%+v", got)
	}
}
