package sim

import (
	"os"
	"testing"
)

// expectedFailure is a test whose errors do not fail the real test.
type expectedFailure struct {
	testing.TB
	failed bool
}

func (e *expectedFailure) Error(...any) { e.failed = true }
func (e *expectedFailure) Failed() bool { return e.failed }

func TestFailingHistoryLeavesAFile(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	l := &failureLog{TB: &expectedFailure{TB: t}, seed: 7}
	if l.Log("all is well"); l.path != "" {
		t.Errorf("a clean history has left %s", l.path)
	}
	l.Errorf("key %s: a write is lost", "k1")
	l.Logf("event log: %s", "n1 crashes")
	if got, err := os.ReadFile(l.path); err != nil || string(got) != "key k1: a write is lost\nevent log: n1 crashes\n" {
		t.Errorf("the file has %q: %v", got, err)
	}
}
