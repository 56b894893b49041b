package devcluster

import (
	"errors"
	"os"
	"os/exec"
	"testing"
	"time"
)

// closeCounter counts the calls of Close.
type closeCounter int

func (o *closeCounter) Close() error { *o++; return nil }

func TestProcess(t *testing.T) {
	var closed closeCounter
	p, err := Start(exec.Command("sleep", "600"), &closed)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Kill()
	if err := p.Pause(); err != nil || !p.Running() {
		t.Errorf("pause: %v", err)
	}
	if p.ExitsWithin(time.Millisecond) {
		t.Error("the paused process has exited")
	}
	p.RequestStop() // must also stop a paused process
	if got := p.ExitStatus(); got != "signal: terminated" || p.ExitCode() != -1 || p.Running() || closed != 1 {
		t.Errorf("ended by %s with code %d, closed %d times", got, p.ExitCode(), closed)
	}
	if err := p.Pause(); !errors.Is(err, os.ErrProcessDone) {
		t.Errorf("pause after the end: %v", err)
	}
	p.Kill()
	if _, err := Start(exec.Command("/no/such/program"), &closed); err == nil || closed != 2 {
		t.Errorf("no program: %v, closed %d times", err, closed)
	}
	if p, err = Start(exec.Command("true")); err != nil || p.ExitStatus() != "exit status 0" || p.ExitCode() != 0 {
		t.Errorf("true: %v", err)
	}
}

// The name of a program may look like the rest of the stat line.
func TestIsStoppedState(t *testing.T) {
	for stat, want := range map[string]bool{
		"7 (cartwheel) T 1 7": true, "7 (cartwheel) S 1 7": false, "7 (a) T 1) R 1 7": false, "7 (a) S 1) T 1 7": true, "": false,
	} {
		if got := isStoppedState(stat); got != want {
			t.Errorf("%q: %v", stat, got)
		}
	}
}
