package datacmd

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestZombieDoesNotKeepItsGroupRunning(t *testing.T) {
	child := exec.Command("true")
	child.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	if err := unix.Waitid(unix.P_PID, child.Process.Pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil); err != nil {
		t.Error(err)
	}
	if isGroupRunning(child.Process.Pid) {
		t.Error("the group counts as running")
	}
	if err := child.Wait(); err != nil {
		t.Error(err)
	}
}

// Programs such as timeout, and shells with job control, put their children into new process groups.
func TestSupervisionCoversOtherGroupsOfTheSession(t *testing.T) {
	s := startSupervised(t, `bash -c 'set -m; (echo ready; read line <&3) &'`)
	select {
	case <-s.lingering:
	case <-s.finished:
		t.Fatal("the supervision ended while the worker was running")
	}
	s.signals <- syscall.SIGTERM
	s.wantExit(0)
}

func TestSupervisedCommandCanCallSetpgrp(t *testing.T) {
	if _, err := exec.LookPath("perl"); err != nil {
		t.Skip("this test needs the program perl")
	}
	startSupervised(t, `echo ready; exec perl -e 'setpgrp(0, 0) or exit 1'`).wantExit(0)
}

func TestSupervisedCommandLeadsItsGroup(t *testing.T) {
	startSupervised(t, `echo ready; kill -USR1 -$$`).wantExit(128 + int(syscall.SIGUSR1))
}

// The test runs a copy of itself as the supervisor. The workers keep the output open until they exit, at the latest when
// their input is closed.
func TestKilledSupervisorLeavesNoProcess(t *testing.T) {
	const scriptVariable = "SUPERVISED_SCRIPT"
	if script := os.Getenv(scriptVariable); script != "" {
		child := exec.Command("bash", "-c", "exec 3<&0; trap '' TERM HUP; "+script)
		child.Stdin, child.Stdout = os.Stdin, os.Stdout
		announce := func(int) { _, _ = os.Stdout.WriteString("ready\n") } // The test notices a missing line.
		code, err := supervisor{lingering: announce}.run(context.Background(), child)
		t.Fatalf("the supervision has ended with the code %d: %v", code, err)
	}

	for name, script := range map[string]string{
		"a child":                  "read line <&3 & echo ready; wait",
		"another group":            "set -m; read line <&3 & echo ready; wait",
		"after the command's exit": "read line <&3 &",
		"another group after exit": "set -m; read line <&3 &",
	} {
		t.Run(name, func(t *testing.T) {
			childInput, _ := newPipe(t)
			output, childOutput := newPipe(t)
			holder := exec.Command(os.Args[0], "-test.run=^TestKilledSupervisorLeavesNoProcess$")
			holder.Env = append(os.Environ(), scriptVariable+"="+script)
			holder.Stdin, holder.Stdout = childInput, childOutput
			if err := errors.Join(holder.Start(), childOutput.Close(), output.SetReadDeadline(time.Now().Add(time.Minute))); err != nil {
				t.Fatal(err)
			}

			if line, err := bufio.NewReader(output).ReadString('\n'); line != "ready\n" {
				t.Errorf("the supervisor has printed %q: %v", line, err)
			}
			if err := holder.Process.Kill(); err != nil {
				t.Error(err)
			}
			if code, err := exitCodeOf(holder.Wait()); code != 128+int(syscall.SIGKILL) {
				t.Errorf("the supervisor has exited with the code %d: %v", code, err)
			}

			if _, err := io.Copy(io.Discard, output); err != nil {
				t.Errorf("a process of the session is still running: %v", err)
			}
		})
	}
}
