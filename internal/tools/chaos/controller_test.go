package chaos

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster/transport"
)

// childEnvVar makes the test binary run as a child process of a Controller.
const childEnvVar = "CARTWHEEL_CHAOS_TEST_CHILD"

func TestMain(m *testing.M) {
	if os.Getenv(childEnvVar) != "" {
		os.Exit(runChild())
	}
	os.Exit(m.Run())
}

// runChild prints the peers that are currently cut, once for each line on its standard input.
func runChild() int {
	in, err := Inherit(os.Getenv(PipesEnvVar), "127.0.0.1:1")
	if err != nil {
		fmt.Println(err)
		return 1
	}
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		var cut []string
		for _, peer := range []string{"a:1", "b:1", "c:1"} {
			if in.Network().healSignal(peer) != nil {
				cut = append(cut, peer)
			}
		}
		fmt.Println(strings.Join(cut, " "))
	}
	if err := errors.Join(in.Close(), in.Close()); err != nil {
		fmt.Println(err)
		return 1
	}
	return 0
}

// The child has applied an update when Set returns.
func TestControllerSetsChildLinks(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), childEnvVar+"=1")
	c, err := Attach(cmd)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	err = cmd.Start()
	c.Started()
	if err != nil {
		t.Fatal(err)
	}
	defer cmd.Process.Kill()
	childOutput := bufio.NewReader(stdout)
	for _, peers := range [][]string{{"b:1"}, {"a:1", "c:1"}, nil, {"c:1"}} {
		if err := c.Set(Links{Cut: peers}, 2*time.Minute); err != nil {
			t.Fatal(err)
		}
		if _, err := stdin.Write([]byte("?\n")); err != nil {
			t.Fatal(err)
		}
		if got, err := childOutput.ReadString('\n'); err != nil || strings.TrimSpace(got) != strings.Join(peers, " ") {
			t.Errorf("cut from %q, %v; want %q", got, err, peers)
		}
	}
	stdin.Close()
	if err := cmd.Wait(); err != nil {
		t.Errorf("the child: %v", err)
	}
	if err := c.Set(Links{}, 2*time.Minute); err == nil {
		t.Error("Set succeeded although the child has exited")
	}
	if err := errors.Join(c.Close(), c.Close()); err != nil {
		t.Error(err)
	}
}

// newTestController returns a controller and the child's ends of its pipes, so that the test can
// act as the child.
func newTestController(t *testing.T) (c *Controller, updates *bufio.Reader, acks *os.File) {
	t.Helper()
	cmd := exec.Command("unused")
	c, err := Attach(cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	want := PipesEnvVar + "=3,4"
	if len(cmd.ExtraFiles) != 2 || !slices.Contains(cmd.Env, want) {
		t.Fatalf("%d files, environment without %s", len(cmd.ExtraFiles), want)
	}
	return c, bufio.NewReader(cmd.ExtraFiles[0]), cmd.ExtraFiles[1]
}

// Set times out if the child does not respond, and does not mistake a late acknowledgement for that
// of a later update.
func TestControllerIgnoresLateAck(t *testing.T) {
	c, updates, acks := newTestController(t)
	setWithoutAck := func(peer string) {
		t.Helper()
		for timeout := 10 * time.Millisecond; ; timeout *= 2 {
			err := c.Set(Links{Cut: []string{peer}}, timeout)
			if !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatalf("Set(%s) = %v, want a timeout", peer, err)
			}
			if !strings.HasPrefix(err.Error(), "send ") { // otherwise the timeout expired before the update was sent
				return
			}
		}
	}
	setWithoutAck("a:1")
	response := func(seq uint64, cut ...string) {
		line, err := updates.ReadBytes('\n')
		var s linkUpdate
		if err != nil || json.Unmarshal(line, &s) != nil || s.Seq != seq || !slices.Equal(s.Cut, cut) {
			t.Errorf("state %s, %v; want number %d, %v", line, err, seq, cut)
		}
		fmt.Fprintf(acks, `{"seq":%d}`+"\n", seq)
	}
	response(c.seq, "a:1")
	setWithoutAck("b:1") // must not accept the acknowledgement of the earlier update
	response(c.seq, "b:1")
	next := c.seq + 1
	got := make(chan error, 1)
	go func() { got <- c.Set(Links{Cut: []string{"c:1"}}, 2*time.Minute) }()
	response(next, "c:1")
	if err := <-got; err != nil {
		t.Error(err)
	}
}

func TestControllerRejectsBadAcks(t *testing.T) {
	c, _, acks := newTestController(t)
	fmt.Fprintln(acks, `{"seq":0,"error":"no"}`)
	if err := c.Set(Links{}, 2*time.Minute); err == nil || !strings.Contains(err.Error(), "no") {
		t.Errorf("Set = %v", err)
	}
	fmt.Fprintln(acks, "gibberish")
	if err := c.Set(Links{}, 2*time.Minute); err == nil {
		t.Error("gibberish was accepted as an acknowledgement")
	}
	fmt.Fprint(acks, `{"seq":`)
	// The timeout may expire before anything is read.
	for timeout := 10 * time.Millisecond; c.broken == nil && timeout < time.Minute; timeout *= 2 {
		if err := c.Set(Links{}, timeout); err == nil {
			t.Error("a partial line was accepted as an acknowledgement")
		}
	}
	fmt.Fprintf(acks, "%d}\n", c.seq+1)
	if err := c.Set(Links{}, 2*time.Minute); err == nil {
		t.Error("Set succeeded after a partial line")
	}
}

func TestInheritRejectsBadDescriptors(t *testing.T) {
	file, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	const noNumber = "is not the number of an inherited descriptor"
	for fds, reason := range map[string]string{
		"": noNumber, "3": "", "x,y": noNumber, "0,1": noNumber, "-1,-2": noNumber, "9998,9999": "bad file descriptor",
		fmt.Sprintf("%d,%d", file.Fd(), file.Fd()): "is not a pipe",
	} {
		in, err := Inherit(fds, "127.0.0.1:1")
		if err == nil {
			in.Close()
			t.Errorf("Inherit(%q) succeeds", fds)
			continue
		}
		for _, want := range []string{PipesEnvVar + "=" + fds, "must be unset", reason} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("Inherit(%q) = %v: it lacks %q", fds, err, want)
			}
		}
	}
}

func FuzzApplyUpdate(f *testing.F) {
	for _, s := range []string{`{"seq":1,"cut":["a:1"]}`, `{"seq":2}`, `{}`, `{"seq":-1}`, `[`, ``, `null`} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, line []byte) {
		n, err := New(transport.TCP(), "127.0.0.1:1")
		if err != nil {
			t.Fatal(err)
		}
		n.SetCuts([]string{"before:1"})
		response, err := n.applyUpdate(line)
		var r linkAck
		if json.Unmarshal(response, &r) != nil || !strings.HasSuffix(string(response), "\n") || strings.Count(string(response), "\n") != 1 {
			t.Fatalf("the acknowledgement %q is not one line of JSON", response)
		}
		if (err == nil) != (r.Seq > 0) || (err == nil) != (r.Error == "") {
			t.Errorf("%v, acknowledgement %s", err, response)
		}
		if err != nil && n.healSignal("before:1") == nil {
			t.Error("a line that cannot be read changed something")
		}
	})
}
