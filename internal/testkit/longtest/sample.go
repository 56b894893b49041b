package longtest

import (
	"os"
	"testing"
)

// isSample reports whether CARTWHEEL_TEST_SAMPLE is set. Only "make test" sets it, so that all other
// ways to run the tests include everything that the sample leaves out.
func isSample() bool { return os.Getenv("CARTWHEEL_TEST_SAMPLE") != "" }

// Sample returns few in "make test", and otherwise all. It usually chooses a number of rounds.
func Sample[T any](few, all T) T {
	if isSample() {
		return few
	}
	return all
}

// SampleOf returns the cases of a test that always run, and except in "make test" also the others.
func SampleOf[T any](always []T, others ...T) []T {
	return Sample(always, append(always, others...))
}

// SampleByName returns the named cases in "make test", and otherwise all cases. It fails the test if
// no case has one of the names.
func SampleByName[T any](tb testing.TB, all map[string]T, names ...string) map[string]T {
	tb.Helper()
	few := map[string]T{}
	for _, name := range names {
		c, ok := all[name]
		if !ok {
			tb.Fatalf("the test has no case %q", name)
		}
		few[name] = c
	}
	return Sample(few, all)
}

// LeaveToCheck skips a test in "make test". The reason says why that target can do without the test.
func LeaveToCheck(tb testing.TB, reason string) {
	tb.Helper()
	if isSample() {
		tb.Skipf("left to make check, because %s", reason)
	}
}
