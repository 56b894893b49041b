package operations

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

// TestDataLossDocument corrupts the tables of a single node, and runs the commands of docs/operate/data-loss.md.
func TestDataLossDocument(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash")
	const document, documentedID = "docs/operate/data-loss.md", "3f2a9c01b7de"
	dir, n := t.TempDir(), lab.NewNode(t, "n1", filepath.Join(t.TempDir(), "n1"), "--partitions", "16")
	wantCode := func(want int, args ...string) {
		t.Helper()
		if p, code := lab.Run(t, e2e.LongTimeout, e2e.Command{Args: append(args, "--endpoint", n.HTTP)}); code != want {
			t.Fatalf("%v: exit code %d, want %d:\n%s%s", args, code, want, p.Stdout.String(), p.Stderr.String())
		}
	}
	n.Start(t)
	n.AwaitReady(t)
	for i := range 200 {
		n.MustPut(t, fmt.Sprint("/buckets/b/keys/k", i))
	}
	wantCode(0, "backup", filepath.Join(dir, "latest"))
	n.Stop(t, syscall.SIGTERM)
	corruptTables(t, n.Dir)
	n.Start(t)
	n.AwaitReady(t)
	var loss client.DataLoss
	e2e.Eventually(t, e2e.ShortTimeout, "the report", func() error {
		if n.GetJSON(t, "/cluster/data-loss", &loss); len(loss.Reports) != 1 {
			return fmt.Errorf("the reports are %v", loss.Reports)
		}
		return nil
	})
	wantCode(1, "data-loss")
	wantCode(1, "status", "--check")
	wantCode(1, "scrub")
	wantCode(1, "backup", filepath.Join(dir, "refused"))

	s, err := e2e.ParseConsole(strings.ReplaceAll(lab.ReadFile(t, document), documentedID, loss.Reports[0].ID))
	if err != nil {
		t.Fatal(err)
	}
	// The first command exits with 1, which must not end the script.
	for _, problem := range lab.RunScript(t, "set +e\n", s, dir, "CARTWHEEL_ENDPOINT="+n.HTTP) {
		t.Errorf("%s, %s", document, problem)
	}
	wantCode(0, "data-loss")
	wantCode(0, "backup", filepath.Join(dir, "afterwards"))
}

// corruptTables flips a bit in the index of each table of a stopped node.
func corruptTables(t *testing.T, dir string) {
	t.Helper()
	tables, err := filepath.Glob(filepath.Join(dir, "objects", "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatalf("the tables are %v: %v", tables, err)
	}
	for _, path := range tables {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		data[len(data)-40] ^= 1
		e2e.WriteFile(t, path, string(data))
	}
}
