package cli

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/base/datadir"
	"cartwheel/internal/testkit/e2e"
)

// errStillRunning is the result of a check while a process that should exit has not done so.
var errStillRunning = errors.New("it is still running")

// expectStartFailure starts a node that must exit with code 1 and an error message that contains
// all the words.
func expectStartFailure(t *testing.T, n *e2e.Node, words ...string) {
	t.Helper()
	lab.ExpectError(t, e2e.Command{Args: n.Args}, 1, words...)
}

func TestStartFailsIfPortIsTaken(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, network, port string }{
		{"http", "tcp", "http"}, {"peer", "tcp", "peer"}, {"peer packets", "udp", "peer"},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := lab.NewNode(t, "n1", filepath.Join(t.TempDir(), "n1"))
			addr := map[string]string{"http": n.HTTP, "peer": n.Peer}[c.port]
			if c.network == "tcp" {
				l, err := net.Listen("tcp", addr)
				if err != nil {
					t.Fatal(err)
				}
				defer l.Close()
			} else {
				l, err := net.ListenPacket("udp", addr)
				if err != nil {
					t.Fatal(err)
				}
				defer l.Close()
			}
			expectStartFailure(t, n, addr, "address already in use", "check --"+c.port)
		})
	}
}

func TestDataDirectoryInUse(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "n1")
	first := lab.NewNode(t, "n1", dir)
	first.Start(t)
	first.AwaitReady(t)
	expectStartFailure(t, lab.NewNode(t, "n2", dir), dir, "in use")
	if err := first.CheckReady(); err != nil {
		t.Errorf("the node that owns the directory: %v", err)
	}
	// The directory's lock is released even if the first node is killed.
	first.Kill()
	first.Start(t)
	first.AwaitReady(t)
}

// newStoppedNode starts and cleanly stops a node. It returns the node and its initialized data
// directory.
func newStoppedNode(t *testing.T) (*e2e.Node, string) {
	t.Helper()
	n := lab.NewNode(t, "n1", filepath.Join(t.TempDir(), "n1"))
	n.Start(t)
	n.AwaitReady(t)
	if code := n.Stop(t, syscall.SIGTERM); code != 0 {
		t.Fatalf("exit code %d:\n%s", code, n.Stderr.String())
	}
	return n, n.Dir
}

func TestDataDirectoryUnusable(t *testing.T) {
	t.Parallel()
	n, dir := newStoppedNode(t)
	identity := filepath.Join(dir, "cartwheel.json")
	good, err := os.ReadFile(identity)
	if err != nil {
		t.Fatal(err)
	}
	formatField := func(format int) string { return fmt.Sprintf(`"format":%d`, format) }
	for _, c := range []struct{ name, identity, words string }{
		{"newer format", strings.Replace(string(good), formatField(datadir.Format), formatField(datadir.Format+1), 1), "newer"},
		{"much newer format", `{"format":2000000000,"layout":{"of":"the future"}}`, "newer"},
		{"corrupt identity", "{", "corrupt"},
		{"empty identity", "", "corrupt"},
		{"no uuid", `{"format":1,"node":"me"}`, "corrupt"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.identity == string(good) {
				t.Fatal("the identity file is unchanged, so the test proves nothing")
			}
			e2e.WriteFile(t, identity, c.identity)
			expectStartFailure(t, n, dir, c.words)
			if after, err := os.ReadFile(identity); err != nil || string(after) != c.identity {
				t.Errorf("the refused directory was changed: %q, %v", after, err)
			}
		})
	}
	t.Run("no identity", func(t *testing.T) {
		if err := os.Remove(identity); err != nil {
			t.Fatal(err)
		}
		expectStartFailure(t, n, dir, "no cartwheel.json")
	})
	e2e.WriteFile(t, identity, string(good))
	t.Run("corrupt ring", func(t *testing.T) {
		path := filepath.Join(dir, "ring.json")
		ring, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		e2e.WriteFile(t, path, "junk")
		expectStartFailure(t, n, "ring document")
		e2e.WriteFile(t, path, string(ring))
	})
	n.Start(t)
	n.AwaitReady(t) // The node starts once its files are restored.
}

func TestDataDirectoryNotWritable(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "file")
	e2e.WriteFile(t, file, "")
	for _, c := range []struct{ name, dir, words string }{
		{"a file", file, "not a directory"},
		{"below a file", filepath.Join(file, "n1"), "not a directory"},
	} {
		t.Run(c.name, func(t *testing.T) { expectStartFailure(t, lab.NewNode(t, "n1", c.dir), c.dir, c.words) })
	}
	t.Run("read only", func(t *testing.T) {
		dir := readOnlyDir(t)
		expectStartFailure(t, lab.NewNode(t, "n1", dir), dir, "not writable")
		expectStartFailure(t, lab.NewNode(t, "n1", filepath.Join(dir, "n1")), dir, "cannot be created")
	})
}

// readOnlyDir returns a directory in which the current user cannot create files. Permissions do not
// restrict root, so for root it mounts a read-only file system.
func readOnlyDir(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "readonly")
	if err := os.Mkdir(dir, 0o555); err != nil {
		t.Fatal(err)
	}
	if os.Getuid() != 0 {
		return dir
	}
	if runtime.GOOS != "linux" {
		t.Skip("as root, a read-only file system is needed, and this test can mount one on Linux only")
	}
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "ro,size=64k", "cartwheel-e2e", dir).CombinedOutput(); err != nil {
		t.Skipf("as root, a read-only file system is needed, and none can be mounted: %v: %s", err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", dir).CombinedOutput(); err != nil {
			t.Errorf("umount %s: %v: %s", dir, err, out)
		}
	})
	return dir
}

// The test points nodes of one cluster at the addresses of another cluster. The clusters must not
// merge, and each misconfigured node must exit with an explanation.
func TestClustersNeverMerge(t *testing.T) {
	t.Parallel()
	ours := lab.StartCluster(t, 2)
	theirs := lab.StartCluster(t, 1)
	before := ours[0].ClusterView(t)
	foreignID := theirs[0].ClusterView(t).ID
	if before.ID == foreignID {
		t.Fatal("both clusters have the same id")
	}

	t.Run("new node that tries to bootstrap", func(t *testing.T) {
		n := lab.NewNode(t, "n9", filepath.Join(t.TempDir(), "n9"), "--expect", "3", "--join", ours[0].Peer)
		expectStartFailure(t, n, "already bootstrapped", "without --expect to join")
	})

	// First, the foreign member restarts with one of our members as its seed. Then a copy of its
	// data directory replaces the directory of one of our members.
	foreignNode := theirs[0]
	if code := foreignNode.Stop(t, syscall.SIGTERM); code != 0 {
		t.Fatalf("exit code %d", code)
	}
	t.Run("join of another cluster", func(t *testing.T) {
		expectClusterMismatch(t, foreignNode, []string{"--join", ours[0].Peer}, foreignID)
	})
	if code := ours[1].Stop(t, syscall.SIGTERM); code != 0 {
		t.Fatalf("exit code %d", code)
	}
	t.Run("directory of another cluster", func(t *testing.T) {
		n := lab.NewNode(t, "n2", filepath.Join(t.TempDir(), "n2"))
		n.Args, n.HTTP, n.Peer = ours[1].Args, ours[1].HTTP, ours[1].Peer
		if err := os.CopyFS(n.Dir, os.DirFS(foreignNode.Dir)); err != nil {
			t.Fatal(err)
		}
		expectClusterMismatch(t, n, []string{"--data", n.Dir}, foreignID)
	})

	ours[1].Start(t)
	ours[1].AwaitReady(t)
	ours[0].AwaitAlive(t, 2)
	if after := ours[0].ClusterView(t); after.ID != before.ID || len(after.Members) != 2 {
		t.Errorf("the cluster is %+v, was %+v", after, before)
	}
}

// expectClusterMismatch starts a node whose data directory belongs to the cluster foreignID, while
// its seeds belong to another cluster. The node must exit with an error message, and must never
// join the other cluster.
func expectClusterMismatch(t *testing.T, n *e2e.Node, flags []string, foreignID string) {
	t.Helper()
	n.Start(t, flags...)
	e2e.Eventually(t, e2e.ShortTimeout, "the node exits, because its data directory and its seeds belong to different clusters", func() error {
		if !n.Running() {
			return nil
		}
		if n.CheckReady() == nil {
			if v := n.ClusterView(t); v.ID != foreignID || len(v.Members) != 1 {
				t.Fatalf("the clusters have merged: %+v", v)
			}
		}
		return errStillRunning
	})
	if code := n.Wait(t, e2e.ShortTimeout); code != 1 {
		t.Errorf("exit code %d, want 1", code)
	}
	if s := n.ErrorMessage(t); !strings.Contains(s, "cluster") {
		t.Errorf("the message does not mention the cluster: %s", s)
	}
}

// A node that starts on a copy of a running node's data directory must exit, and the original must
// keep serving and log the conflict.
func TestClonedDataDirectory(t *testing.T) {
	t.Parallel()
	n, dir := newStoppedNode(t)
	clone := filepath.Join(t.TempDir(), "clone")
	if err := os.CopyFS(clone, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	n.Start(t)
	n.AwaitReady(t)
	expectStartFailure(t, lab.NewNode(t, "n1", clone, "--join", n.Peer), "uuid", n.Peer)
	// Without --join, the clone finds the original through the address in its ring.
	expectStartFailure(t, lab.NewNode(t, "n1", clone), "uuid", n.Peer)
	if err := n.CheckReady(); err != nil {
		t.Errorf("the original: %v", err)
	}
	e2e.Eventually(t, e2e.ShortTimeout, "the original logs the conflict with its clone", func() error { return n.Stderr.CheckContains("another process is using this node's uuid") })
}
