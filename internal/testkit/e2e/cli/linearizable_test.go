package cli

import (
	"encoding/json"
	"errors"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

// TestConsistentTypeClients uses the commands and the Go client with the built-in consistent type. The load comes first,
// because it must also work before that type exists.
func TestConsistentTypeClients(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "sh")
	address := lab.StartCluster(t, 1)[0].HTTP
	c := commandRunner{endpoint: "CARTWHEEL_ENDPOINT=" + address}
	c.checkConsistentLoad(t)
	c.checkVersionFlags(t)
	c.checkHelpExamples(t, "lock")
	c.checkLock(t)
	checkLinearizableClient(t, address)
}

// consistent returns the words of a command line for the type "consistent".
func consistent(line string) []string { return strings.Fields(line + " --type consistent") }

func (c commandRunner) checkConsistentLoad(t *testing.T) {
	file := filepath.Join(t.TempDir(), "records.jsonl")
	load := func(bucket, records, flags string, code int, want string) {
		t.Helper()
		e2e.WriteFile(t, file, records)
		if out, errs, got := c.run(t, append(consistent("load "+bucket+" "+flags), file)...); got != code || !strings.Contains(out+errs, want) {
			t.Errorf("load of %s: exit code %d, want %d and %q in:\n%s%s", records, got, code, want, out, errs)
		}
	}
	const records = `{"key":"a","value":"one","meta":{"Origin":"x"}}` + "\n" + `{"key_base64":"/w==","value":{"n":2}}` + "\n"
	load("first", records, "", 0, "stored 2, failed 0")
	load("first", records, "", 0, "stored 0, failed 0, unchanged 2")
	load("first", `{"key":"a","value":"other"}`, "", 1, "use --replace")
	load("first", `{"key":"s","siblings":[{"value":"1"},{"value":"2"}]}`, "--replace", 1, "only one value")
	exported, _, _ := c.run(t, consistent("export first")...)
	if !strings.Contains(exported, `"meta":{"origin":"x"}`) || strings.Contains(exported, "register") {
		t.Errorf("the export has other metadata than the records:\n%s", exported)
	}
	load("second", exported, "", 0, "stored 2, failed 0")
	edited := strings.Replace(exported, `"one"`, `"two"`, 1)
	load("first", edited, "", 0, "stored 1, failed 0, unchanged 1")
	load("first", edited, "", 0, "stored 0, failed 0, unchanged 2")
	load("first", exported, "", 1, "stored 0, failed 1, unchanged 1")
	c.expect(t, consistent("get first a"), 0, "two")
	load("first", exported, "--replace", 0, "stored 2, failed 0")
	c.expect(t, consistent("delete first a"), 0, "")
	load("first", edited, "", 0, "stored 1, failed 0, unchanged 1")
	c.expect(t, consistent("get first a"), 0, "two")
}

func (c commandRunner) checkVersionFlags(t *testing.T) {
	c.expect(t, consistent("put b k v --if-absent"), 0, "")
	var read struct{ Version string }
	out, _, _ := c.run(t, consistent("get b k --json")...)
	if err := json.Unmarshal([]byte(out), &read); err != nil {
		t.Fatal(err)
	}
	c.expect(t, consistent("get b k -v"), 0, "v", "version: "+read.Version)
	c.expect(t, consistent("delete b k --if-version 1"), 7, "", "the key has version "+read.Version)
	c.expect(t, consistent("delete b k --if-version 0"), 2, "", "above 0")
	c.expect(t, consistent("delete b k --if-version "+read.Version), 0, "")
	c.expect(t, consistent("put b k v --if-version "+read.Version), 7, "", "the key has no value")
	c.expect(t, strings.Fields("put b k v --if-absent"), 1, "", "requires a consistent bucket type")
}

func (c commandRunner) checkLock(t *testing.T) {
	lock := func(flags, script string) []string {
		return append(strings.Fields("lock locks k "+flags+" -- sh -c"), script)
	}
	start := func(flags, script string) *e2e.Process {
		command := e2e.Command{Args: lock(flags, script), Env: []string{c.endpoint}}
		p := lab.Start(t, command)

		e2e.Eventually(t, e2e.ShortTimeout, "the start of the command", func() error {
			if !p.Running() { // On a busy machine, a short lease can expire before the command starts.
				t.Logf("the holder has exited early: %s", p.Stderr.String())
				p = lab.Start(t, command)
			}
			return p.Stdout.CheckContains("started")
		})
		return p
	}
	c.expect(t, lock("", "echo out; exit 42"), 42, "out\n")
	c.expect(t, strings.Fields("lock locks k true"), 2, "", `"--"`)

	holder := start("", "echo started; exec sleep 600")
	c.expect(t, lock("--wait 10ms", "echo ran"), 7, "", "was not run")
	if code := holder.Stop(t, syscall.SIGTERM); code != 128+int(syscall.SIGTERM) {
		t.Errorf("after SIGTERM, the exit code is %d: %s", code, holder.Stderr.String())
	}
	c.expect(t, consistent("get locks k"), 3, "", "not found")

	// The command's child ignores SIGTERM, and keeps a named pipe open for as long as it lives.
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	reader, err := syscall.Open(pipe, syscall.O_RDONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(reader)
	holder = start("--ttl 3s", "(trap '' TERM; echo started; exec sleep 600) 3>'"+pipe+"' & wait")
	c.expect(t, consistent("put locks k other"), 0, "")
	if code := holder.Wait(t, e2e.ShortTimeout); code != 8 || holder.Stderr.CheckContains("lease was lost") != nil {
		t.Errorf("after the loss of the lease, the exit code is %d: %s", code, holder.Stderr.String())
	}
	e2e.Eventually(t, e2e.ShortTimeout, "the exit of the command's child", func() error {
		if n, _ := syscall.Read(reader, make([]byte, 1)); n != 0 { // Only the end of the file gives 0.
			return errors.New("the pipe is still open")
		}
		return nil
	})
	c.expect(t, consistent("get locks k"), 0, "other")
}

// checkLinearizableClient checks that concurrent updates are atomic, also in sessions, and that a node understands the
// conditions of a batch.
func checkLinearizableClient(t *testing.T, address string) {
	c, err := client.New(client.Config{Endpoints: []string{address}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	const updates = 6
	bucket := client.Bucket{Type: "consistent", Name: "go"}
	var wg sync.WaitGroup
	for i := range updates {
		wg.Go(func() {
			c := []*client.Client{c, c.Session().Client}[i%2]
			if _, err := c.Update(t.Context(), bucket.Key("k"), func(v client.Value, _ bool) (client.Value, error) {
				v.Body = strconv.AppendInt(v.Body, int64(i), 10)
				return v, nil
			}, client.UpdateOptions{}); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	obj, err := c.Get(t.Context(), bucket.Key("k"), client.GetOptions{})
	if err != nil || len(obj.Values[0].Body) != updates {
		t.Fatalf("after %d updates: %+v, %v", updates, obj, err)
	}
	results, err := c.BatchDo(t.Context(), bucket, []client.BatchOp{
		{Kind: client.BatchPut, Key: "k", Value: client.Value{Body: []byte("v")}, IfAbsent: true},
		{Kind: client.BatchDelete, Key: "k", IfVersion: &obj.Version},
	}, client.BatchOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if failed, ok := errors.AsType[*client.ConditionError](results[0].Err); !ok || failed.Version != obj.Version ||
		results[1].Err != nil || results[1].Object.Version <= obj.Version {
		t.Errorf("the batch returned %+v", results)
	}
}
