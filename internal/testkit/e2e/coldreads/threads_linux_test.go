package coldreads

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/base/cgroup"
	"cartwheel/internal/testkit/e2e"
)

// Without a reduction, a node with 16 cores would give each of the 100 requests a thread.
func TestColdReadsFitTheLimitOnThreads(t *testing.T) {
	for name, n := range map[string]*coldNode{
		"tables":     {cores: 16, valueBytes: 8 << 10, stride: 10},
		"blob files": {cores: 16, valueBytes: 100 << 10, stride: 1},
	} {
		t.Run(name, func(t *testing.T) {
			group := newCgroup(t, "70")
			n.create(t)
			n.node.Cgroup = group

			for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodPut} {
				n.reboot(t)
				if err := n.sendWhileDiskIsPaused(t, method); err != nil {
					t.Fatalf("some %ss got no response: %v", method, err)
				}
				n.request(t, method, 0)
			}

			if err := n.node.Stderr.CheckContains("reducing the concurrent disk accesses"); err != nil {
				t.Error(err)
			}
		})
	}
}

// newCgroup returns the directory of a new cgroup below the test's cgroup.
func newCgroup(t *testing.T, maxThreads string) string {
	const reason = "needs a cgroup that can limit threads"
	own := cgroup.Dirs(os.DirFS("/"), "pids")
	if len(own) == 0 {
		t.Skip(reason)
	}

	dir, err := os.MkdirTemp(own[0], "cartwheel-")
	if err != nil {
		t.Skipf("%s: %v", reason, err)
	}
	t.Cleanup(func() {
		e2e.Eventually(t, e2e.ShortTimeout, "the cgroup is removed", func() error { return os.Remove(dir) })
	})

	if err := os.WriteFile(filepath.Join(dir, "pids.max"), []byte(maxThreads), 0o600); err != nil {
		t.Skipf("%s: %v", reason, err)
	}
	return dir
}

// sendWhileDiskIsPaused accepts any status, because a request may time out on a slow machine.
func (n *coldNode) sendWhileDiskIsPaused(t *testing.T, method string) error {
	n.disk.Pause(t)

	var requests sync.WaitGroup
	errs := make([]error, samples)
	for sample := range samples {
		requests.Go(func() { _, errs[sample] = n.send(method, sample*n.stride) })
	}

	<-time.After(500 * time.Millisecond) // Threads beyond the limit would start now.
	n.disk.Resume(t)
	requests.Wait()
	return errors.Join(errs...)
}
