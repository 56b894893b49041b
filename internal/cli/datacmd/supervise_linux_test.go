package datacmd

import (
	"os/exec"
	"syscall"
	"testing"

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
