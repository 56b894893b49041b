// Package disks tests clusters on real file systems whose disks fail, pause or lose power.
package disks

import (
	"os"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/testdisk"
)

// victimEnv marks the child process of TestKilledTestLeavesNoDisk, which needs no binary.
const victimEnv = "DISKS_TEST_VICTIM"

// errorLatency is longer than Go lets a thread run before it sends a signal to preempt the thread.
const errorLatency = 100 * time.Millisecond

var lab *e2e.Lab

func TestMain(m *testing.M) {
	testdisk.Init()
	if os.Getenv(victimEnv) != "" {
		os.Exit(m.Run())
	}
	e2e.Main(m, &lab)
}

// onEachFileSystem runs a test in parallel on ext4 and on XFS.
func onEachFileSystem(t *testing.T, test func(*testing.T, testdisk.Config)) {
	t.Parallel()
	for _, fileSystem := range []testdisk.FileSystem{testdisk.Ext4, testdisk.XFS} {
		t.Run(string(fileSystem), func(t *testing.T) {
			t.Parallel()
			test(t, testdisk.Config{FileSystem: fileSystem, ErrorLatency: errorLatency})
		})
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
