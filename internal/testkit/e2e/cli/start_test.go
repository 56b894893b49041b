package cli

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// errStillRunning is the result of a check while a process that should exit has not done so.
var errStillRunning = errors.New("it is still running")

// refusesToStart runs a node that must fail at its start.
func refusesToStart(t *testing.T, n *e2e.Node, words ...string) {
	t.Helper()
	lab.ExpectError(t, e2e.Command{Args: n.Args}, 1, words...)
}

func TestPortTaken(t *testing.T) {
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
			refusesToStart(t, n, addr, "address already in use")
		})
	}
}

func TestDataDirectoryInUse(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "n1")
	first := lab.NewNode(t, "n1", dir)
	first.Start(t)
	first.AwaitReady(t)
	refusesToStart(t, lab.NewNode(t, "n2", dir), dir, "in use")
	if err := first.CheckReady(); err != nil {
		t.Errorf("the node that has the directory: %v", err)
	}
	// Once the first has gone, however it went, the directory is free.
	first.Kill()
	first.Start(t)
	first.AwaitReady(t)
}

// used returns a data directory that a node has used.
func used(t *testing.T) (*e2e.Node, string) {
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
	n, dir := used(t)
	identity := filepath.Join(dir, "cartwheel.json")
	good, err := os.ReadFile(identity)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, identity, words string }{
		{"newer format", strings.Replace(string(good), `"format":1`, `"format":2`, 1), "newer"},
		{"much newer format", `{"format":2000000000,"layout":{"of":"the future"}}`, "newer"},
		{"damaged identity", "{", "corrupt"},
		{"empty identity", "", "corrupt"},
		{"no uuid", `{"format":1,"node":"me"}`, "corrupt"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.identity == string(good) {
				t.Fatal("the identity is as it was: the test proves nothing")
			}
			e2e.WriteFile(t, identity, c.identity)
			refusesToStart(t, n, dir, c.words)
			if after, err := os.ReadFile(identity); err != nil || string(after) != c.identity {
				t.Errorf("the refused directory was changed: %q, %v", after, err)
			}
		})
	}
	t.Run("no identity", func(t *testing.T) {
		if err := os.Remove(identity); err != nil {
			t.Fatal(err)
		}
		refusesToStart(t, n, dir, "no cartwheel.json")
	})
	e2e.WriteFile(t, identity, string(good))
	t.Run("damaged ring", func(t *testing.T) {
		path := filepath.Join(dir, "ring.json")
		ring, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		e2e.WriteFile(t, path, "junk")
		refusesToStart(t, n, "ring document")
		e2e.WriteFile(t, path, string(ring))
	})
	n.Start(t)
	n.AwaitReady(t) // put back, it works
}

func TestDataDirectoryNotWritable(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "file")
	e2e.WriteFile(t, file, "")
	for _, c := range []struct{ name, dir, words string }{
		{"a file", file, "not a directory"},
		{"below a file", filepath.Join(file, "n1"), "not a directory"},
	} {
		t.Run(c.name, func(t *testing.T) { refusesToStart(t, lab.NewNode(t, "n1", c.dir), c.dir, c.words) })
	}
	t.Run("read only", func(t *testing.T) {
		dir := readOnly(t)
		refusesToStart(t, lab.NewNode(t, "n1", dir), dir, "not writable")
		refusesToStart(t, lab.NewNode(t, "n1", filepath.Join(dir, "n1")), dir, "cannot be created")
	})
}

// readOnly returns a directory in which this user cannot make files. Root can in every
// directory whose file system allows it.
func readOnly(t *testing.T) string {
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

// TestOtherCluster starts members of one cluster at the addresses of another. The clusters
// must not mix, and the operator is told.
func TestOtherCluster(t *testing.T) {
	t.Parallel()
	ours := lab.StartCluster(t, 2)
	theirs := lab.StartCluster(t, 1)
	before := ours[0].ClusterView(t)
	foreign := theirs[0].ClusterView(t).ID
	if before.ID == foreign {
		t.Fatal("one cluster, not two")
	}

	t.Run("new node that forms a cluster", func(t *testing.T) {
		n := lab.NewNode(t, "n9", filepath.Join(t.TempDir(), "n9"), "--expect", "3", "--join", ours[0].Peer)
		refusesToStart(t, n, "already bootstrapped", "without --expect to join")
	})

	// The member that comes back is told to join the other cluster; then the directory of the
	// other cluster's member takes the place of one of ours.
	stranger := theirs[0]
	if code := stranger.Stop(t, syscall.SIGTERM); code != 0 {
		t.Fatalf("exit code %d", code)
	}
	t.Run("join of another cluster", func(t *testing.T) {
		staysApart(t, stranger, []string{"--join", ours[0].Peer}, foreign)
	})
	if code := ours[1].Stop(t, syscall.SIGTERM); code != 0 {
		t.Fatalf("exit code %d", code)
	}
	t.Run("directory of another cluster", func(t *testing.T) {
		n := lab.NewNode(t, "n2", filepath.Join(t.TempDir(), "n2"))
		n.Args, n.HTTP, n.Peer = ours[1].Args, ours[1].HTTP, ours[1].Peer
		if err := os.CopyFS(n.Dir, os.DirFS(stranger.Dir)); err != nil {
			t.Fatal(err)
		}
		staysApart(t, n, []string{"--data", n.Dir}, foreign)
	})

	ours[1].Start(t)
	ours[1].AwaitReady(t)
	ours[0].AwaitAlive(t, 2)
	if after := ours[0].ClusterView(t); after.ID != before.ID || len(after.Members) != 2 {
		t.Errorf("the cluster is %+v, was %+v", after, before)
	}
}

// staysApart starts a node whose directory is of the foreign cluster while its seeds are of
// another. It must end with a sentence.
func staysApart(t *testing.T, n *e2e.Node, flags []string, foreign string) {
	t.Helper()
	n.Start(t, flags...)
	e2e.Eventually(t, e2e.ShortTimeout, "the node ends, as its directory is of another cluster than the addresses to join", func() error {
		if !n.Running() {
			return nil
		}
		if n.CheckReady() == nil {
			if v := n.ClusterView(t); v.ID != foreign || len(v.Members) != 1 {
				t.Fatalf("the clusters were mixed: %+v", v)
			}
		}
		return errStillRunning
	})
	if code := n.Wait(t, e2e.ShortTimeout); code != 1 {
		t.Errorf("exit code %d, want 1", code)
	}
	if s := n.ErrorMessage(t); !strings.Contains(s, "cluster") {
		t.Errorf("the sentence does not speak of clusters: %s", s)
	}
}

// TestClonedDataDirectory starts a copy of a running node's directory.
func TestClonedDataDirectory(t *testing.T) {
	t.Parallel()
	n, dir := used(t)
	clone := filepath.Join(t.TempDir(), "clone")
	if err := os.CopyFS(clone, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	n.Start(t)
	n.AwaitReady(t)
	refusesToStart(t, lab.NewNode(t, "n1", clone, "--join", n.Peer), "uuid", n.Peer)
	refusesToStart(t, lab.NewNode(t, "n1", clone), "uuid", n.Peer) // the ring document leads there
	if err := n.CheckReady(); err != nil {
		t.Errorf("the original: %v", err)
	}
	e2e.Eventually(t, e2e.ShortTimeout, "the original speaks of the copy", func() error { return n.Stderr.CheckContains("another process is using this node's uuid") })
}
