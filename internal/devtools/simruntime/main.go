// Command simruntime makes the histories of the simulation repeatable. It writes an overlay for
// the installed Go, with which one seed decides everything that Go's runtime leaves to chance, and
// prints the flag that selects this overlay:
//
//	simruntime DIR [BUILD FLAG...]
//
// DIR is an existing directory for the overlay's files. The command compiles the edited packages
// with the build flags as a trial, whose results a later build with the same flags reuses.
//
// If the overlay does not work with the installed Go, the command explains why, prints no flag and
// still succeeds. The simulation then runs with Go's own scheduler.
//
// Only "make sim" may use the overlay, which makes hashes predictable. edits.go lists the changes.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: simruntime DIR [BUILD FLAG...]")
		os.Exit(2)
	}
	fmt.Println(flagOrWarning(os.Args[1], edits, os.Args[2:], os.Stderr))
}

// flagOrWarning returns the flag that selects a working overlay. Otherwise it warns and returns "".
func flagOrWarning(dir string, list []edit, buildFlags []string, warnings io.Writer) string {
	flag, err := prepare(dir, list, buildFlags)
	if err != nil {
		fmt.Fprintf(warnings, "simruntime: %v\n", err)
		fmt.Fprintln(warnings, "The simulation runs with Go's own scheduler, and is not repeatable. "+
			"See internal/testkit/sim/README.md#repeatable-histories.")
		return ""
	}
	return flag
}

// prepare writes the overlay to dir, checks that it compiles, and returns its flag.
func prepare(dir string, list []edit, buildFlags []string) (string, error) {
	env, err := readGoEnv()
	if err != nil {
		return "", err
	}
	files, err := overlaidFiles(env, list)
	if err != nil {
		return "", fmt.Errorf("the overlay does not fit %s: %w", env.GOVERSION, err)
	}

	inherited, err := inheritedOverlay(env.GOFLAGS)
	if err != nil {
		return "", err
	}
	path, err := inherited.write(dir, files)
	if err != nil {
		return "", err
	}

	// Package os imports all the other edited packages.
	flag := "-overlay=" + path
	trial := slices.Concat([]string{"build"}, buildFlags, []string{flag, "os"})
	if _, err := runGo(trial...); err != nil {
		return "", fmt.Errorf("%s cannot build with the overlay: %w", env.GOVERSION, err)
	}
	return flag, nil
}

// goEnv holds settings of the go command.
type goEnv struct{ GOROOT, GOVERSION, GOMOD, GOFLAGS string }

func readGoEnv() (goEnv, error) {
	out, err := runGo("env", "-json", "GOROOT", "GOVERSION", "GOMOD", "GOFLAGS")
	if err != nil {
		return goEnv{}, err
	}

	var env goEnv
	err = json.Unmarshal(out, &env)
	return env, err
}

// runGo returns the output of the go command, or an error with the command's messages.
func runGo(args ...string) ([]byte, error) {
	var messages strings.Builder
	cmd := exec.Command("go", args...)
	cmd.Stderr = &messages

	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go %s: %w\n%s", args[0], err, strings.TrimSpace(messages.String()))
	}
	return out, nil
}
