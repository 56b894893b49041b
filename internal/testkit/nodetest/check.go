package nodetest

import (
	"fmt"
	"strings"
	"testing"
)

// Must ends the test if err is not nil.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// WantErrorWith fails the test unless err is an error that contains text.
func WantErrorWith(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

// WantContains fails the test unless the body or the headers of the response contain text.
func WantContains(t *testing.T, resp Response, text string) {
	t.Helper()
	if all := resp.Body + fmt.Sprint(resp.Header); !strings.Contains(all, text) {
		t.Errorf("%q is not in %s", text, all)
	}
}

// NumberedKeys returns n keys that consist of the prefix and a number, starting at 0.
func NumberedKeys(prefix string, n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprint(prefix, i))
	}
	return keys
}
