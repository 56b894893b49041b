package sim

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
	"testing/cryptotest"

	"cartwheel/storage"
	"cartwheel/storage/storagetest"
)

// This file runs repeatable histories. Each history gets a child process, because it would
// otherwise depend on the pools, counters and caches that earlier histories have left behind.

// seedRuntime is nil, unless the overlay of internal/devtools/simruntime sets it.
var seedRuntime func(seed uint64)

// outcomeFile is the file in its working directory to which a child process writes its Outcome.
const outcomeFile = "outcome.json"

func isRepeatable() bool { return seedRuntime != nil }

func isChildProcess() bool { return os.Getenv("CARTWHEEL_SIM_CHILD") != "" }

func mustRunTwice() bool { return os.Getenv("CARTWHEEL_SIM_TWICE") != "" }

// refuseCrashCopy fails a power cut outside a child process. With the overlay, the kernel cannot
// tell which data is synced, so the power cut would silently lose nothing.
func refuseCrashCopy(_, _ string, _ uint64) error {
	return errors.New("with the seeded runtime, only a repeatable history can cut the power")
}

// reportRepeatability says which histories of this run a seed will not repeat.
func reportRepeatability(t *testing.T) {
	switch {
	case !isRepeatable() && mustRunTwice():
		t.Fatal("CARTWHEEL_SIM_TWICE needs the seeded runtime of make sim")
	case !isRepeatable():
		t.Log("this run uses Go's own scheduler, and is not repeatable")
	case runtime.GOOS != "linux":
		t.Log("on this system, histories with disk faults may not be repeatable, because errors contain temporary paths")
	}
}

// runRepeatably runs a history in a child process, and says how to replay it if it fails.
func runRepeatably(t *testing.T, seed uint64, workload Workload) Outcome {
	defer func() {
		if t.Failed() {
			t.Logf("to replay this history: %s", replayCommand(seed, workload))
		}
	}()

	out := runChildProcess(t, seed, workload)
	if mustRunTwice() {
		again := runChildProcess(t, seed, workload)
		if again.Digest != out.Digest {
			t.Errorf("the history is not repeatable: its digests are %s and %s", out.Digest, again.Digest)
		}
	}
	return out
}

// replayCommand includes PLAIN, because a seed has another history without the Badger patches.
func replayCommand(seed uint64, workload Workload) string {
	command := fmt.Sprintf("make sim SEED=%d WORKLOAD=%s", seed, workload)
	if !storage.Patched() {
		command += " PLAIN=1"
	}
	return command
}

// runChildProcess runs a history in a new directory, which stays if the history fails.
func runChildProcess(t *testing.T, seed uint64, workload Workload) Outcome {
	binary, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("", fmt.Sprintf("cartwheel-sim-%d-", seed))
	if err != nil {
		t.Fatal(err)
	}

	child := exec.Command(binary, "-test.run=^TestHistories$", "-test.v")
	child.Dir = dir
	child.Env = childEnvironment(seed, workload, dir)
	child.Stdout = t.Output()
	child.Stderr = child.Stdout
	if err := child.Run(); err != nil {
		t.Errorf("the history has failed (%v), and its files are in %s", err, dir)
		return readOutcome(t, dir)
	}

	out := readOutcome(t, dir)
	if err := os.RemoveAll(dir); err != nil {
		t.Error(err)
	}
	return out
}

func childEnvironment(seed uint64, workload Workload, dir string) []string {
	return append(os.Environ(),
		"CARTWHEEL_SIM_CHILD=1",
		fmt.Sprint("CARTWHEEL_SIM_SEED=", seed),
		"CARTWHEEL_SIM_WORKLOAD="+string(workload),

		// The seeded runtime needs one processor, and decides itself when to collect garbage.
		"GOMAXPROCS=1", "GOGC=off", "GOMEMLIMIT=off",

		// The seed determines the names of temporary files, so no other run may have taken them.
		"TMPDIR="+dir,

		// Nodes send times and paths to each other. On Linux, this PWD gives the data directories
		// the same absolute paths in every run. Elsewhere, os.Getwd ignores it.
		"TZ=UTC", "GOTMPDIR=.", "PWD=/proc/self/cwd",
	)
}

func readOutcome(t *testing.T, dir string) Outcome {
	data, err := os.ReadFile(filepath.Join(dir, outcomeFile))
	if err != nil {
		t.Fatalf("the history has ended without an outcome: %v", err)
	}

	var out Outcome
	if err := json.Unmarshal(data, &out); err != nil {
		t.Fatalf("read the history's outcome: %v", err)
	}
	return out
}

// runAsChild runs the only history of this process, and saves its outcome for the parent.
func runAsChild(t *testing.T, seed uint64, workload Workload) {
	crashCopy = storagetest.RecordSyncs(t).CrashCopy
	cryptotest.SetGlobalRandom(t, seed)
	seedRuntime(seed)

	data, err := json.Marshal(runInBubble(t, seed, workload))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(outcomeFile, data, 0o644); err != nil {
		t.Fatal(err)
	}
}
