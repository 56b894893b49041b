package devcluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"cartwheel/internal/base/syncio"
	"cartwheel/internal/tools/chaos"
	"cartwheel/internal/tools/chaos/control"
)

// fakeLinkController records the links that it is given.
type fakeLinkController struct {
	busy *atomic.Bool // shared; set while any operation is in flight

	mu     sync.Mutex
	cut    []string
	delays map[string]chaos.Delay
	err    error
}

func (f *fakeLinkController) Set(links chaos.Links, _ time.Duration) error {
	if f.busy.Swap(true) {
		return errors.New("two operations at once")
	}
	defer f.busy.Store(false)
	runtime.Gosched() // give a concurrent operation the chance to start
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cut, f.delays = links.Cut, links.Delays
	return f.err
}

func (f *fakeLinkController) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
}

// testCluster is a cluster whose nodes are "sleep" processes, together with a client of its
// controller.
type testCluster struct {
	*cluster
	*control.Client
	output       bytes.Buffer   // read it with printed
	allProcesses []*nodeProcess // every process that was started
	url          string
}

func (l *testCluster) printed() string {
	w := l.out.(*syncio.Writer)
	w.Lock()
	defer w.Unlock()
	return l.output.String()
}

// startTestCluster starts n nodes and the controller.
func startTestCluster(t *testing.T, n int) *testCluster {
	t.Helper()
	l := &testCluster{}
	var members []member
	for i := range n {
		members = append(members, member{
			name: fmt.Sprintf("n%d", i+1), http: "none", peer: fmt.Sprintf("peer%d", i+1), dir: filepath.Join(t.TempDir(), "data"),
		})
	}
	l.cluster = newCluster(members, &syncio.Writer{W: &l.output})
	l.restartHint = func(m member, _ *nodeProcess) string { return "wake " + m.name }
	l.faultsEnabled, l.emulated = true, true
	busy := &atomic.Bool{}
	l.launch = func(member) (*nodeProcess, error) {
		if busy.Swap(true) {
			return nil, errors.New("two operations at once")
		}
		defer busy.Store(false)
		p, err := Start(exec.Command("sleep", "600"))
		if err != nil {
			return nil, err
		}
		one := &nodeProcess{Process: p, links: &fakeLinkController{busy: busy}}
		l.allProcesses = append(l.allProcesses, one)
		return one, nil
	}
	t.Cleanup(func() { l.closeAndCheck(t) })
	for _, m := range members {
		one, err := l.launch(m)
		if err != nil {
			t.Fatal(err)
		}
		l.processes = append(l.processes, one)
		l.watchExit(m, one)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.url = "http://" + listener.Addr().String()
	if l.Client, err = control.New(l.url); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- l.serveControl(ctx, listener) }()
	t.Cleanup(func() {
		l.Client.Close()
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return l
}

// closeAndCheck closes the cluster, and checks that it gracefully stopped every process that no
// operation had stopped.
func (l *testCluster) closeAndCheck(t *testing.T) {
	l.close()
	for _, one := range l.allProcesses {
		if one.Running() {
			t.Errorf("process %d is left", one.Pid())
			one.Kill()
		} else if !one.exitRequested && one.ExitStatus() != "signal: terminated" {
			t.Errorf("process %d was not stopped gracefully: %s", one.Pid(), one.ExitStatus())
		}
	}
}

// runChaos sends an operation to the controller, given as the arguments of "cartwheel chaos".
func (l *testCluster) runChaos(t *testing.T, text string) error {
	t.Helper()
	operation, r := parseOperation(text)
	return l.Do(t.Context(), operation, r)
}

func (l *testCluster) mustRunChaos(t *testing.T, text string) {
	t.Helper()
	if err := l.runChaos(t, text); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
}

// formatState returns the cluster's state in the format of parseState.
func (l *testCluster) formatState() string {
	var nodes, cuts []string
	current := l.state()
	for _, n := range current.Nodes {
		nodes = append(nodes, n.State)
	}
	for _, c := range current.Cuts {
		cuts = append(cuts, c.From+">"+c.To)
	}
	return strings.TrimSuffix(strings.Join(nodes, " ")+"; "+strings.Join(cuts, " "), "; ")
}

// appliedCuts returns the cuts that the latest processes have received.
func (l *testCluster) appliedCuts() string {
	var cuts []string
	for i, from := range l.processes {
		f := from.links.(*fakeLinkController)
		f.mu.Lock()
		for _, to := range l.members {
			if slices.Contains(f.cut, to.peer) {
				cuts = append(cuts, l.members[i].name+">"+to.name)
			}
		}
		f.mu.Unlock()
	}
	return strings.Join(cuts, " ")
}

// Each operation must show in the state and reach the nodes. The tests of planOperation cover
// rejected operations.
func TestOperations(t *testing.T) {
	l := startTestCluster(t, 3)
	objects := filepath.Join(l.members[2].dir, "objects")
	if err := os.MkdirAll(objects, 0o755); err != nil {
		t.Fatal(err)
	}
	const alive = "running running running"
	for _, step := range []struct{ operation, state, inForce string }{
		{"cut n1 n3", alive + "; n1>n3 n3>n1", "n1>n3 n3>n1"},
		{"heal", alive, ""},
		{"cut n1 n3 --one-way", alive + "; n1>n3", "n1>n3"},

		{"pause n1", "paused running running; n1>n3", "n1>n3"},
		{"cut n2 n1", "paused running running; n1>n2 n1>n3 n2>n1", "n1>n3 n2>n1"},
		{"resume n1", alive + "; n1>n2 n1>n3 n2>n1", "n1>n2 n1>n3 n2>n1"},

		{"kill n2", "running dead running; n1>n2 n1>n3 n2>n1", "n1>n2 n1>n3 n2>n1"},
		{"cut n2 n3 --one-way", "running dead running; n1>n2 n1>n3 n2>n1 n2>n3", "n1>n2 n1>n3 n2>n1"},
		{"start n2", alive + "; n1>n2 n1>n3 n2>n1 n2>n3", "n1>n2 n1>n3 n2>n1 n2>n3"},
		{"heal", alive, ""},

		{"stop n3", "running running dead", ""},
		{"wipe n3", "running running dead", ""},
		{"restart n3", alive, ""},
		{"restart n3", alive, ""},
		{"pause n3", "running running paused", ""},
		{"kill n3", "running running dead", ""},
		{"kill n1", "dead running dead", ""},
		{"kill n2", "dead dead dead", ""}, // the controller works without any running node
		{"start n1", "running dead dead", ""},
		{"pause n1", "paused dead dead", ""}, // close must also stop a paused node
	} {
		l.mustRunChaos(t, step.operation)
		if got := l.formatState(); got != step.state {
			t.Fatalf("after %s: %s, want %s", step.operation, got, step.state)
		}
		if got := l.appliedCuts(); got != step.inForce {
			t.Fatalf("after %s the applied cuts are %q, want %q", step.operation, got, step.inForce)
		}
	}
	if _, err := os.Stat(objects); !os.IsNotExist(err) {
		t.Errorf("wipe has left the objects: %v", err)
	}
	if _, err := os.Stat(filepath.Dir(objects)); err != nil {
		t.Errorf("wipe deleted more than the objects: %v", err)
	}
	refused, ok := errors.AsType[*control.Error](l.runChaos(t, "stop n1"))
	if !ok || refused.Status != 409 || l.formatState() != "paused dead dead" {
		t.Errorf("stop of a paused node: %v, then %s", refused, l.formatState())
	}
}

// A node that is killed from outside is reported with the command to restart it. A node that an
// operation killed is not reported.
func TestUnexpectedExitIsReported(t *testing.T) {
	l := startTestCluster(t, 2)
	l.mustRunChaos(t, "kill n1")
	n2 := l.processes[1]
	if err := n2.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	<-n2.Done()
	l.mustRunChaos(t, "start n2")
	death := fmt.Sprintf("n2 pid=%d died: signal: terminated; the others go on\n  to start it again: wake n2\n", n2.Pid())
	for end := time.Now().Add(2 * time.Minute); !strings.Contains(l.printed(), death) && time.Now().Before(end); {
		time.Sleep(time.Millisecond) // another goroutine prints, and there is no event to wait for
	}
	want := fmt.Sprintf("chaos: kill n1\nn2  http://none  pid=%d\nchaos: start n2\n", l.processes[1].Pid())
	if got := strings.Replace(l.printed(), death, "", 1); got != want || got == l.printed() {
		t.Errorf("printed:\n%s", l.printed())
	}
}

// A member that exits with status 0, for example after it was removed through the API, is not
// reported as dead.
func TestCleanExitIsNotReportedAsDeath(t *testing.T) {
	p, err := Start(exec.Command("true"))
	if err != nil {
		t.Fatal(err)
	}
	l := &testCluster{}
	c := newCluster(nil, &syncio.Writer{W: &l.output})
	c.restartHint = func(m member, _ *nodeProcess) string { return "wake " + m.name }
	c.watchExit(member{name: "n9"}, &nodeProcess{Process: p})
	c.watchers.Wait()
	if text := l.output.String(); !strings.HasPrefix(text, fmt.Sprintf("n9 pid=%d has ended in order: it has left the cluster", p.Pid())) {
		t.Error(text)
	}
}

// Without fault injection the nodes cannot be restarted, so the cluster runs until it is canceled
// or its last node exits.
func TestWaitWhileNodesRun(t *testing.T) {
	l := startTestCluster(t, 2)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := l.waitWhileNodesRun(ctx); err != nil {
		t.Errorf("after cancellation: %v", err)
	}
	for _, one := range l.processes {
		if err := one.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.waitWhileNodesRun(t.Context()); err == nil || strings.Count(l.printed(), "died: signal: terminated") != 2 {
		t.Errorf("all have died: %v, printed:\n%s", err, l.printed())
	}
}

// A failure to set a node's links is reported, and the next operation sets them again.
func TestLinkControllerFailure(t *testing.T) {
	l := startTestCluster(t, 2)
	f := l.processes[0].links.(*fakeLinkController)
	f.fail(fmt.Errorf("await the acknowledgement: %w", os.ErrDeadlineExceeded))
	if err := l.runChaos(t, "cut n1 n2"); err == nil || !strings.HasSuffix(err.Error(), "responded with status 500: apply the network faults to n1: await the acknowledgement: i/o timeout") {
		t.Errorf("cut: %v", err)
	}
	f.fail(nil)
	l.mustRunChaos(t, "heal")
	if got := l.appliedCuts(); got != "" {
		t.Errorf("applied cuts: %s", got)
	}
}

// fatalLinkController terminates its process when Set is called.
type fatalLinkController struct {
	linkController
	process *Process
}

func (f fatalLinkController) Set(chaos.Links, time.Duration) error {
	err := f.process.Signal(syscall.SIGTERM)
	f.process.ExitsWithin(time.Minute)
	return errors.Join(err, errors.New("broken pipe"))
}

// If a node exits while its links are being set, the error reports the exit.
func TestNodeExitsDuringStart(t *testing.T) {
	l := startTestCluster(t, 1)
	l.mustRunChaos(t, "kill n1")
	good := l.launch
	l.launch = func(m member) (*nodeProcess, error) {
		one, err := good(m)
		if err == nil {
			one.links = fatalLinkController{one.links, one.Process}
		}
		return one, err
	}
	if err := l.runChaos(t, "start n1"); err == nil || !strings.HasSuffix(err.Error(), "n1 has exited (signal: terminated); see its log messages for the reason") {
		t.Errorf("start: %v", err)
	}
}

// Concurrent operations are each executed or rejected atomically, and afterwards the nodes' links
// match the state.
func TestConcurrentOperations(t *testing.T) {
	l := startTestCluster(t, 3)
	operations := []string{"kill n1", "start n1", "restart n2", "pause n2", "resume n2", "cut n1 n2", "cut n3 n1 --one-way", "heal"}
	var wg sync.WaitGroup
	for worker := range 4 {
		wg.Go(func() {
			rng := rand.New(rand.NewPCG(1, uint64(worker)))
			for range 12 {
				text := operations[rng.IntN(len(operations))]
				err := l.runChaos(t, text)
				if refused, ok := errors.AsType[*control.Error](err); err != nil && (!ok || refused.Status != 409) {
					t.Errorf("%s: %v", text, err)
				}
			}
		})
	}
	wg.Wait()
	for _, n := range l.state().Nodes {
		switch n.State {
		case control.Paused:
			l.mustRunChaos(t, "resume "+n.Name)
		case control.Dead:
			l.mustRunChaos(t, "start "+n.Name)
		}
	}
	if got := strings.TrimSuffix("running running running; "+l.appliedCuts(), "; "); got != l.formatState() {
		t.Errorf("applied cuts: %s; the state is %s", got, l.formatState())
	}
}
