// Package longtest lets a test leave its most expensive variants to "make test-long".
package longtest

import (
	"os"
	"testing"
)

// Enabled reports whether CARTWHEEL_E2E_LONG is set, as "make test-long" does.
func Enabled() bool { return os.Getenv("CARTWHEEL_E2E_LONG") != "" }

// SkipUnlessEnabled skips the test unless the long tests are enabled. coveredBy names the test or
// the variant that covers the same feature in "make test".
func SkipUnlessEnabled(tb testing.TB, coveredBy string) {
	tb.Helper()
	if !Enabled() {
		tb.Skipf("too slow, so only make test-long runs it; make test runs %s", coveredBy)
	}
}
