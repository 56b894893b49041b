package main

import (
	"bufio"
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/devcluster"
)

var (
	//go:embed drivers/driver.py
	pythonDriver string
	//go:embed drivers/driver.mjs
	jsDriver string
)

// scriptCommand returns the command of a language's driver. Its field Err is set if the interpreter is not installed.
func scriptCommand(language string) *exec.Cmd {
	if language == "python" {
		return exec.Command("python3", "-B", "-c", pythonDriver)
	}
	return exec.Command("node", "--input-type=module", "--eval", jsDriver)
}

// script is a running driver. The driver reads lines "NUMBER OPERATION KEY", and performs the operations concurrently. When an
// operation ends, the driver prints the number, followed by the error if there is one. The schedule and the clock stay in this
// process, so the latency includes the time for which the interpreter was blocked.
type script struct {
	*devcluster.Process
	requests *os.File
	calls    atomic.Int64
	pending  sync.Map // from the number of an operation to the channel that receives its error text
}

// startScript starts the driver of a language, and waits until it has read a key. The cluster stops the driver.
func (p *plan) startScript(ctx context.Context, c *cluster, language string, web []string) (caller, error) {
	stdin, requests, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	responses, stdout := io.Pipe()
	var stderr bytes.Buffer
	cmd := scriptCommand(language)
	cmd.Args = append(cmd.Args, "http://"+strings.Join(web, ",http://"), failureBucket, fmt.Sprint(p.valueBytes), fmt.Sprint(p.clients))
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = p.failures.packages, stdin, stdout, &stderr
	cmd.Env = append(cmd.Environ(), "PYTHONPATH=python/src")
	s := &script{requests: requests}
	if s.Process, err = devcluster.Start(cmd, stdin, requests, stdout); err != nil {
		return nil, err
	}
	readErr := make(chan error, 1)
	go func() { readErr <- errors.Join(s.readResponses(responses), responses.Close()) }()
	c.closers = append(c.closers, func() (err error) {
		if !s.Running() {
			err = fmt.Errorf("the %s driver exited with %s: %s", language, s.ExitStatus(), &stderr)
		}
		s.Kill()
		return errors.Join(err, <-readErr)
	})
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	return s.call, s.call(ctx, callGet, load.KeyName(0), nil)
}

func (s *script) readResponses(responses io.Reader) error {
	lines := bufio.NewScanner(responses)
	for lines.Scan() {
		number, failure, _ := strings.Cut(lines.Text(), " ")
		if waiting, ok := s.pending.LoadAndDelete(number); ok {
			waiting.(chan string) <- failure
		}
	}
	return lines.Err()
}

// call implements caller. The driver generates its own values.
func (s *script) call(ctx context.Context, op, key string, _ []byte) error {
	number, response := fmt.Sprint(s.calls.Add(1)), make(chan string, 1)
	s.pending.Store(number, response)
	defer s.pending.Delete(number)
	if err := s.requests.SetWriteDeadline(time.Now().Add(callDeadline)); err != nil {
		return err
	}
	if _, err := fmt.Fprintln(s.requests, number, op, key); err != nil {
		return err
	}
	select {
	case failure := <-response:
		if failure != "" {
			return errors.New(failure)
		}
		return nil
	case <-s.Done():
		return os.ErrProcessDone
	case <-ctx.Done():
		return ctx.Err()
	}
}
