package devcluster

import (
	"os"
	"os/exec"
	"testing"
	"time"
)

func TestTempDirIsRemovedAfterAllProcessesExit(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	d, err := newTempDir()
	if err != nil {
		t.Fatal(err)
	}
	defer d.remove()
	// Like a node that shuts down, this process still writes to the directory after its parent has exited.
	node := exec.Command("sh", "-c", `read -r line; echo data > "$1/file"`, "node", d.path)
	d.keepFor(node)
	stdin, err := node.StdinPipe()
	if err == nil {
		err = node.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	d.inUse.Close() // as the kernel does when this program is killed
	if d.cleaner.ExitsWithin(50 * time.Millisecond) {
		t.Error("the directory was removed while a node was running")
	}
	stdin.Close()
	if err := node.Wait(); err != nil {
		t.Errorf("the node could not write: %v", err)
	}
	d.cleaner.ExitsWithin(time.Minute)
	if _, err := os.Stat(d.path); !os.IsNotExist(err) {
		t.Errorf("the directory was not removed: %v", err)
	}
}
