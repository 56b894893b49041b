// Package longtest decides how thoroughly the tests run: which expensive tests are left out, and whether
// randomized tests try new seeds.
package longtest

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Enabled reports whether CARTWHEEL_E2E_LONG is set, as "make test-long" does.
func Enabled() bool { return os.Getenv("CARTWHEEL_E2E_LONG") != "" }

// SkipUnlessEnabled skips the test unless the long tests are enabled. coveredBy names the test or
// the variant that covers the same feature in every change's tests.
func SkipUnlessEnabled(tb testing.TB, coveredBy string) {
	tb.Helper()
	if !Enabled() {
		tb.Skipf("too slow, so only make test-long runs it; the shorter form is %s", coveredBy)
	}
}

// Variants returns the variants of a test that always run, and in the long tests also the expensive ones.
func Variants[T any](always []T, long ...T) []T {
	if Enabled() {
		return append(always, long...)
	}
	return always
}

// Heavy marks a test that takes about half a second or more, and whose concurrency other tests cover. -short skips the
// test, so neither "make quick" nor the race detector of "make check" runs it.
func Heavy(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("too slow for -short")
	}
}

// Seed returns and logs the seed of a randomized test. The seed is always the same, unless CARTWHEEL_TEST_SEED is
// another number or "new".
func Seed(tb testing.TB) uint64 {
	tb.Helper()
	seed := uint64(1_000_000)
	if text := os.Getenv("CARTWHEEL_TEST_SEED"); text == "new" {
		seed = rand.Uint64() >> 1 // A test may count up from its seed.
	} else if text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			tb.Fatalf(`CARTWHEEL_TEST_SEED=%s is neither a number nor "new"`, text)
		}
	}
	tb.Logf("CARTWHEEL_TEST_SEED=%d", seed)
	return seed
}
