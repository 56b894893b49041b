package datacmd

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// supervised is a shell script under supervision. The script can wait for the test by reading from descriptor 3.
type supervised struct {
	t         *testing.T
	pid       int
	input     *os.File
	signals   chan os.Signal
	stop      chan struct{}
	lingering chan struct{}
	finished  chan struct{}
	code      int
}

// newPipe returns a pipe that is closed at the end of the test.
func newPipe(t *testing.T) (r, w *os.File) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = r.Close(), w.Close() }) // An end may be closed already.
	return r, w
}

// startSupervised returns when the script has printed "ready".
func startSupervised(t *testing.T, script string) *supervised {
	childInput, input := newPipe(t)
	output, childOutput := newPipe(t)
	child := exec.Command("sh", "-c", "echo $$; "+script)
	child.Stdout, child.ExtraFiles = childOutput, []*os.File{childInput}
	s := &supervised{t: t, input: input, signals: make(chan os.Signal, 2),
		stop: make(chan struct{}), lingering: make(chan struct{}), finished: make(chan struct{})}
	go func() {
		defer close(s.finished)
		defer childOutput.Close()
		var err error
		if s.code, err = (supervisor{stop: s.stop, grace: time.Hour, lingering: func(int) { close(s.lingering) }}).runGroup(child, s.signals); err != nil {
			t.Error(err)
		}
	}()
	if _, err := fmt.Fscanf(output, "%d\nready\n", &s.pid); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *supervised) wantExit(code int) {
	s.t.Helper()
	select {
	case <-s.finished:
	case <-time.After(2 * time.Minute):
		s.t.Errorf("the supervision has not ended, and killing the group returns %v", syscall.Kill(-s.pid, syscall.SIGKILL))
		<-s.finished
	}
	if s.code != code {
		s.t.Errorf("the exit code is %d, want %d", s.code, code)
	}
}

func TestSupervisionLastsUntilTheGroupHasExited(t *testing.T) {
	for name, end := range map[string]func(*supervised){
		"the worker exits": func(s *supervised) {
			if err := s.input.Close(); err != nil {
				s.t.Error(err)
			}
		},
		"second signal": func(s *supervised) { s.signals <- syscall.SIGTERM },
		"lost lease":    func(s *supervised) { close(s.stop) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSupervised(t, "(trap '' TERM; echo ready; read line <&3) & wait")
			s.signals <- syscall.SIGTERM
			select {
			case <-s.lingering:
			case <-s.finished:
				t.Fatal("the supervision ended while the worker was running")
			}
			end(s)
			s.wantExit(128 + int(syscall.SIGTERM))
		})
	}
}

func TestSupervisedCommandCannotStayStopped(t *testing.T) {
	s := startSupervised(t, "trap 'exit 3' TERM; echo ready; while :; do sleep 1; done")
	// A new session has no controlling terminal, which could stop the command.
	own, _ := unix.Getsid(0) // The call cannot fail for this process.
	if session, err := unix.Getsid(s.pid); err != nil || session == own {
		t.Errorf("the process %d is in the session %d: %v", s.pid, session, err)
	}
	if err := syscall.Kill(-s.pid, syscall.SIGSTOP); err != nil {
		t.Error(err)
	}
	s.signals <- syscall.SIGTERM
	s.wantExit(3)
}
