package faults

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/certs"
	"cartwheel/internal/base/memlimit"
	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

const containerBytes = 512 << 20

// A node in a cgroup of 512 MiB must detect that limit by itself, and must survive clients that
// exhaust each of its limits. Its two peers have plenty of memory and replicate to it as fast as
// they can. All connections use TLS.
func TestSmallContainer(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("takes two minutes: make test-long runs it")
	}
	group := newCgroup(t)
	nodes, tlsConfig := startClusterWithCgroup(t, group)
	small, large := stressClient{nodes[0], tlsConfig}, stressClient{nodes[1], tlsConfig}
	large.writeInitialData(t)
	for _, l := range stressLoads() {
		t.Run(l.name, func(t *testing.T) {
			target := small
			if l.viaPeer {
				target = large
			}
			var statuses map[int]int
			processes, sockets := measurePeakMemory(group, func() { statuses = target.runLoad(t.Context(), l) })
			t.Attr("peak", fmt.Sprintf("%d MiB, sockets %d MiB; responses %v", processes>>20, sockets>>20, statuses))
			if !nodes[0].Running() || processes == 0 || len(statuses) == 0 {
				t.Fatal("the node has died, or there was no load")
			}
			small.awaitStatus(t, rawPut("after", "", "v"), http.StatusNoContent)
		})
		if t.Failed() {
			return
		}
	}
	small.awaitStatus(t, rawGet("/buckets/b/keys/huge", acceptSiblings), http.StatusMultipleChoices)
}

// newCgroup creates a cgroup below the test's cgroup, with a memory limit of containerBytes and no
// swap. It skips the test if that is not possible.
func newCgroup(t *testing.T) string {
	own := memlimit.Cgroups(os.DirFS("/"))
	if len(own) == 0 {
		t.Skip("needs memory cgroups")
	}
	dir, err := os.MkdirTemp(own[0], "cartwheel-")
	if err != nil {
		t.Skipf("needs permission to create a cgroup: %v", err)
	}
	t.Cleanup(func() {
		e2e.Eventually(t, e2e.ShortTimeout, "the cgroup is removed", func() error { return os.Remove(dir) })
	})
	set := func(name string, value int) bool {
		if _, err := os.Stat(filepath.Join(dir, name)); errors.Is(err, fs.ErrNotExist) {
			return false
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(strconv.Itoa(value)), 0); err != nil {
			t.Skipf("needs permission to limit a cgroup: %v", err)
		}
		return true
	}
	if !set("memory.max", containerBytes) && !set("memory.limit_in_bytes", containerBytes) {
		t.Skip("needs the memory controller below its own cgroup")
	}
	set("memory.swap.max", 0)
	set("memory.swappiness", 0)
	// cgroup v1 accounts for sockets separately, and only if they have a limit.
	set("memory.kmem.tcp.limit_in_bytes", containerBytes)
	return dir
}

// measurePeakMemory runs work, and returns the peak memory in bytes that the cgroup's processes and
// their sockets used in the meantime. The page cache is not included.
func measurePeakMemory(group string, work func()) (processes, sockets int64) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		work()
	}()
	for {
		stat, _ := os.ReadFile(group + "/memory.stat")                   // If this fails, the peak is 0 and the test fails.
		tcp, _ := os.ReadFile(group + "/memory.kmem.tcp.usage_in_bytes") // Only cgroup v1 has this file.
		for line := range strings.Lines(string(stat) + "sock " + string(tcp)) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			switch n, _ := strconv.ParseInt(value, 10, 64); name {
			case "rss", "anon":
				processes = max(processes, n)
			case "sock":
				sockets = max(sockets, n)
			}
		}
		select {
		case <-done:
			return processes, sockets
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// startClusterWithCgroup starts three nodes with TLS, and runs the first node in the cgroup.
func startClusterWithCgroup(t *testing.T, group string) (nodes []*e2e.Node, tlsConfig *tls.Config) {
	dir, plan := t.TempDir(), certs.Plan{}
	for _, name := range []string{"n1", "n2", "n3"} {
		plan.Nodes = append(plan.Nodes, certs.Node{Name: name, Hosts: []string{"127.0.0.1"}})
		nodes = append(nodes, lab.NewNode(t, name, t.TempDir(), "--expect", "3", "--auth", "off", "--certs", filepath.Join(dir, name)))
	}
	if _, err := certs.Init(dir, plan); err != nil {
		t.Fatal(err)
	}
	bundle, err := certs.ReadBundle(filepath.Join(dir, "n1"), certs.RoleNode)
	if err != nil {
		t.Fatal(err)
	}
	nodes[0].Cgroup = group
	nodes[0].Start(t)
	for _, n := range nodes[1:] {
		n.Start(t, "--join", nodes[0].Peer, "--memory", "4GiB")
	}
	e2e.Eventually(t, e2e.ShortTimeout, "the node has found its limit", func() error { return nodes[0].Stderr.CheckContains(`memory="461 MiB"`) })
	return nodes, &tls.Config{RootCAs: bundle.Pool(), ServerName: "127.0.0.1", CurvePreferences: []tls.CurveID{tls.X25519}}
}

func TestMemoryLimitIsReported(t *testing.T) {
	n := lab.StartCluster(t, 1, "--memory", "0.5 GiB")[0]
	var view client.Cluster
	if n.GetJSON(t, "/cluster", &view); view.MemoryLimit != 512<<20 || n.Metric(t, "cartwheel_memory_limit_bytes") != 512<<20 {
		t.Errorf("/cluster has %d bytes, or the metric differs", view.MemoryLimit)
	}
	status, _ := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: []string{"status", "--endpoint", n.HTTP}})
	if err := errors.Join(status.Stdout.CheckContains("memory limit of n1: 512 MiB"), n.Stderr.CheckContains(`memory="512 MiB"`)); err != nil {
		t.Error(err)
	}
}
