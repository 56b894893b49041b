package props

import (
	"fmt"
	"strings"
	"testing"

	"cartwheel/internal/testkit/longtest"
)

func TestOversizedSavedDocumentIsRefused(t *testing.T) {
	longtest.Heavy(t)
	for want, entries := range map[string]string{
		"more than 500,000 buckets": strings.Repeat("0,", maxSavedEntries) + "0",
		"more than 1 MiB":           `"` + strings.Repeat("x", maxSavedEntryBytes) + `"`,
	} {
		_, _, err := new(Set).Lacking([]byte(`{"buckets":[`+entries+`]}`), "", "", false)
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
