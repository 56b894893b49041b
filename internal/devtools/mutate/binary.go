package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"cartwheel/internal/devtools/mutate/mutant"
)

// binary is the compiled test of one package, which contains all mutants.
type binary struct {
	scratch string // the directory for the binary and its temporary files
	dir     string // the tested package
	isShort bool
}

func (b *binary) path() string { return filepath.Join(b.scratch, "mutants.test") }

// build compiles the binary from mutated copies of the files, and returns their mutations.
func (b *binary) build(ctx context.Context, files []string) ([]*mutation, error) {
	var all []*mutation
	copies := map[string]string{}
	for i, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		text, mutations, err := rewrite(file, source, len(all)+1)
		if err != nil {
			return nil, err
		}
		all = append(all, mutations...)

		copies[file] = filepath.Join(b.scratch, fmt.Sprintf("%d-%s", i, filepath.Base(file)))
		if err := os.WriteFile(copies[file], []byte(text), 0o600); err != nil {
			return nil, err
		}
	}

	if len(all) > mutant.MaxID {
		return nil, fmt.Errorf("the files have more than %d mutants; name fewer files", mutant.MaxID)
	}
	return all, b.compile(ctx, copies)
}

func (b *binary) compile(ctx context.Context, copies map[string]string) error {
	overlay, err := json.Marshal(map[string]any{"Replace": copies})
	if err != nil {
		return err
	}
	overlayPath := filepath.Join(b.scratch, "overlay.json")
	if err := os.WriteFile(overlayPath, overlay, 0o600); err != nil {
		return err
	}

	// With the Makefile's flags, the build reuses the packages that make has compiled.
	args := []string{"test", "-c", "-vet=off", "-overlay", overlayPath, "-o", b.path()}
	args = append(args, strings.Fields(os.Getenv("RELEASE_FLAGS"))...)
	args = append(args, "./"+b.dir)
	if output, err := exec.CommandContext(ctx, "go", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("compile the tests of %s: %w\n%s", b.dir, err, output)
	}

	if _, err := os.Stat(b.path()); err != nil {
		return fmt.Errorf("%s has no tests; name another package with TESTS: %w", b.dir, err)
	}
	return nil
}

// cost is the time that a process has taken, or may take.
type cost struct{ cpu, wall time.Duration }

// outcome describes a process that has ended.
type outcome struct {
	cost
	hasPassed bool
	output    string // only the first maxOutputBytes
}

const maxOutputBytes = 1 << 20

func (o *outcome) Write(p []byte) (int, error) {
	o.output += string(p[:min(len(p), maxOutputBytes-len(o.output))])
	return len(p), nil
}

// run runs the binary with one more flag and environment variable. A mutant may loop or hang, so the
// process is killed at the limit. Its files and its child processes do not outlast it.
func (b *binary) run(ctx context.Context, flag, variable string, limit cost) (o outcome, err error) {
	temporary, err := os.MkdirTemp(b.scratch, "")
	if err != nil {
		return o, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temporary)) }()

	limited, cancel := context.WithTimeout(ctx, limit.wall)
	defer cancel()
	script := fmt.Sprintf(`ulimit -c 0 && ulimit -t %.0f && exec "$0" "$@"`, limit.cpu.Seconds())
	command := exec.CommandContext(limited, "sh", "-c", script, b.path(), flag, "-test.failfast", fmt.Sprint("-test.short=", b.isShort))
	command.Dir = b.dir
	command.Env = append(os.Environ(), variable, "TMPDIR="+temporary)
	command.Stdout = &o
	command.Stderr = &o
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	command.WaitDelay = time.Second

	start := time.Now()
	err = command.Run()
	state := command.ProcessState
	if state == nil {
		return o, err
	}

	o.hasPassed = state.Success()
	o.cost = cost{cpu: state.UserTime() + state.SystemTime(), wall: time.Since(start)}
	if err := syscall.Kill(-state.Pid(), syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
		return o, fmt.Errorf("stop the children of a test: %w", err)
	}
	return o, errors.Join(ctx.Err(), removeNodeData(state.Pid()))
}

// removeNodeData removes the directories that nodetest has created for a process outside TMPDIR.
// After a crash, they would take up memory until the machine restarts.
func removeNodeData(pid int) error {
	dirs, err := filepath.Glob(fmt.Sprintf("/dev/shm/cartwheel-%d-*", pid))
	for _, dir := range dirs {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	return err
}
