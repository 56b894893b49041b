// Package smoke has the only test of "make test" that starts the binary. It waits for conditions, so that a slow machine only
// delays it. All other tests with real nodes are in package e2e.
package smoke

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

var lab *e2e.Lab

func TestMain(m *testing.M) { e2e.Main(m, &lab) }

func TestReadmeAndAKilledNode(t *testing.T) {
	e2e.RequireTools(t, "bash", "curl")
	session, err := e2e.ParseSession(lab.ReadFile(t, "README.md"))
	if err != nil || len(session) == 0 {
		t.Fatalf("the README has no commands: %v", err)
	}
	dev := lab.StartDev(t)
	dev.AwaitReady(t)
	run := lab.SessionRunner(t, dev)
	// A request can time out while the machine stalls.
	e2e.Eventually(t, e2e.LongTimeout, "the README's commands print what it shows", func() error {
		if problems := run(session); len(problems) > 0 {
			return errors.New(strings.Join(problems, "\n"))
		}
		return nil
	})

	pid, err := strconv.Atoi(dev.PIDs()[0])
	if err == nil {
		err = syscall.Kill(pid, syscall.SIGKILL)
	}
	if err != nil {
		t.Fatal(err)
	}
	url := func(node int) string { return "http://" + dev.HTTPAddr(node) + "/v1/buckets/greetings/keys/first" }
	if got := awaitValue(t, url(1)); got != "hello" {
		t.Errorf("after the first node was killed, the key has %q", got)
	}
	e2e.Eventually(t, e2e.LongTimeout, "a write through the second node is read through the third", func() error {
		put, err := http.NewRequestWithContext(t.Context(), http.MethodPut, url(1), strings.NewReader("again"))
		if err != nil {
			return err
		}
		response, err := lab.HTTP.Do(put)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if got, err := lab.Get(url(2)); response.StatusCode != http.StatusNoContent || string(got) != "again" {
			return fmt.Errorf("the write got %s, and the read %q (%v)", response.Status, got, err)
		}
		return nil
	})
}

func awaitValue(t *testing.T, url string) string {
	var value []byte
	e2e.Eventually(t, e2e.LongTimeout, "the key can be read", func() (err error) {
		value, err = lab.Get(url)
		return err
	})
	return string(value)
}

func TestReadmeNamesTheCurrentVersion(t *testing.T) {
	version := strings.TrimSpace(lab.ReadFile(t, "cmd/cartwheel/version.txt"))
	if want := "The current version is **" + version + "**"; !strings.Contains(lab.ReadFile(t, "README.md"), want) {
		t.Errorf("the README lacks %q", want)
	}
}
