// Package longtest keeps expensive tests out of "make quick", and the most expensive variants out of "make test".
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

// Heavy marks a test that takes about half a second or more, and whose concurrency other tests cover. -short skips the
// test, and "make test" runs it without the race detector. The call must be the test's first line, where .ci/test finds it.
func Heavy(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("too slow for -short")
	}
}
