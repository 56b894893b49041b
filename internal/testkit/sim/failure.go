package sim

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
)

// failureLog is a test that also writes its messages to a file, from its first error on. Only
// "make sim" can repeat its histories. A violation under Go's own scheduler may never occur again,
// and must outlast the test's output.
type failureLog struct {
	testing.TB
	seed uint64

	mu   sync.Mutex // guards path and the file
	path string     // "" until the first error
}

func (l *failureLog) Error(args ...any) {
	l.Helper()
	l.TB.Error(args...)
	l.save(fmt.Sprintln(args...))
}

func (l *failureLog) Log(args ...any) {
	l.Helper()
	l.TB.Log(args...)
	l.save(fmt.Sprintln(args...))
}

func (l *failureLog) Fatal(args ...any) {
	l.Helper()
	l.Error(args...)
	l.FailNow()
}

func (l *failureLog) Errorf(format string, args ...any) {
	l.Helper()
	l.Error(fmt.Sprintf(format, args...))
}

func (l *failureLog) Logf(format string, args ...any) {
	l.Helper()
	l.Log(fmt.Sprintf(format, args...))
}

func (l *failureLog) Fatalf(format string, args ...any) {
	l.Helper()
	l.Fatal(fmt.Sprintf(format, args...))
}

// save appends the message to the file if the test has failed. It writes at once, because the history may go on to hang or panic.
func (l *failureLog) save(message string) {
	if !l.Failed() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	f, err := l.openLocked()
	if err == nil {
		_, err = f.WriteString(message)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		l.TB.Errorf("save the violation: %v", err)
	}
}

func (l *failureLog) openLocked() (*os.File, error) {
	if l.path != "" {
		return os.OpenFile(l.path, os.O_WRONLY|os.O_APPEND, 0)
	}
	f, err := os.CreateTemp("", fmt.Sprintf("cartwheel-sim-%d-*.txt", l.seed))
	if err == nil {
		l.path = f.Name()
		l.TB.Logf("the violations and the event log are in %s", l.path)
	}
	return f, err
}
