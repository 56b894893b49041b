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

// fakeSwitches keep what they are set to.
type fakeSwitches struct {
	busy *atomic.Bool // while any operation is under way

	mu     sync.Mutex
	cut    []string
	delays map[string]chaos.Delay
	err    error
}

func (f *fakeSwitches) Set(links chaos.Links, _ time.Duration) error {
	if f.busy.Swap(true) {
		return errors.New("two operations at once")
	}
	defer f.busy.Store(false)
	runtime.Gosched() // another one could begin now
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cut, f.delays = links.Cut, links.Delays
	return f.err
}

func (f *fakeSwitches) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
}

// lab is a cluster whose nodes only sleep, with its control.
type lab struct {
	*cluster
	*control.Client
	text bytes.Buffer // see printed
	all  []*life      // every process ever
	url  string
}

func (l *lab) printed() string {
	w := l.out.(*syncio.Writer)
	w.Lock()
	defer w.Unlock()
	return l.text.String()
}

// sleepers starts n nodes and the control.
func sleepers(t *testing.T, n int) *lab {
	t.Helper()
	if testing.Short() {
		t.Skip("starts processes")
	}
	l := &lab{}
	var members []member
	for i := range n {
		members = append(members, member{
			name: fmt.Sprintf("n%d", i+1), http: "none", peer: fmt.Sprintf("peer%d", i+1), dir: filepath.Join(t.TempDir(), "data"),
		})
	}
	l.cluster = newCluster(members, &syncio.Writer{W: &l.text})
	l.restart = func(m member, _ *life) string { return "wake " + m.name }
	l.breaks, l.emulated = true, true
	busy := &atomic.Bool{}
	l.launch = func(member) (*life, error) {
		if busy.Swap(true) {
			return nil, errors.New("two operations at once")
		}
		defer busy.Store(false)
		p, err := Start(exec.Command("sleep", "600"))
		if err != nil {
			return nil, err
		}
		one := &life{Process: p, switches: &fakeSwitches{busy: busy}}
		l.all = append(l.all, one)
		return one, nil
	}
	t.Cleanup(func() { l.finish(t) })
	for _, m := range members {
		one, err := l.launch(m)
		if err != nil {
			t.Fatal(err)
		}
		l.lives = append(l.lives, one)
		l.watch(m, one)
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
	go func() { ended <- l.serve(ctx, listener) }()
	t.Cleanup(func() {
		l.Client.Close()
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return l
}

// finish ends the cluster, which must stop in order whatever was not ended on purpose.
func (l *lab) finish(t *testing.T) {
	l.close()
	for _, one := range l.all {
		if one.Running() {
			t.Errorf("process %d is left", one.Pid())
			one.Kill()
		} else if !one.wanted && one.Ended() != "signal: terminated" {
			t.Errorf("process %d was not stopped in order: %s", one.Pid(), one.Ended())
		}
	}
}

// chaos carries out an operation through the control, in the words of "cartwheel chaos".
func (l *lab) chaos(t *testing.T, text string) error {
	t.Helper()
	operation, r := request(text)
	return l.Do(t.Context(), operation, r)
}

func (l *lab) works(t *testing.T, text string) {
	t.Helper()
	if err := l.chaos(t, text); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
}

// shape is the state as [state] reads it.
func (l *lab) shape() string {
	var nodes, cuts []string
	now := l.state()
	for _, n := range now.Nodes {
		nodes = append(nodes, n.State)
	}
	for _, c := range now.Cuts {
		cuts = append(cuts, c.From+">"+c.To)
	}
	return strings.TrimSuffix(strings.Join(nodes, " ")+"; "+strings.Join(cuts, " "), "; ")
}

// inForce is what the switches of the latest processes are set to.
func (l *lab) inForce() string {
	var cuts []string
	for i, from := range l.lives {
		f := from.switches.(*fakeSwitches)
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

// A history of operations, each seen in the state and at the switches. What is refused is in the tests of decide.
func TestOperations(t *testing.T) {
	l := sleepers(t, 3)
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
		{"kill n2", "dead dead dead", ""}, // goes on without any node
		{"start n1", "running dead dead", ""},
		{"pause n1", "paused dead dead", ""}, // the end stops a paused node too
	} {
		l.works(t, step.operation)
		if got := l.shape(); got != step.state {
			t.Fatalf("after %s: %s, want %s", step.operation, got, step.state)
		}
		if got := l.inForce(); got != step.inForce {
			t.Fatalf("after %s the switches are %q, want %q", step.operation, got, step.inForce)
		}
	}
	if _, err := os.Stat(objects); !os.IsNotExist(err) {
		t.Errorf("wipe has left the objects: %v", err)
	}
	if _, err := os.Stat(filepath.Dir(objects)); err != nil {
		t.Errorf("wipe has taken more than the objects: %v", err)
	}
	refused, ok := errors.AsType[*control.Error](l.chaos(t, "stop n1"))
	if !ok || refused.Status != 409 || l.shape() != "paused dead dead" {
		t.Errorf("stop of a paused node: %v, then %s", refused, l.shape())
	}
}

// Who kills a node behind the cluster's back is reported, and how to bring the node back; what the cluster was told to
// do is not a death.
func TestDeaths(t *testing.T) {
	l := sleepers(t, 2)
	l.works(t, "kill n1")
	n2 := l.lives[1]
	if err := n2.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	<-n2.Done()
	l.works(t, "start n2")
	death := fmt.Sprintf("n2 pid=%d died: signal: terminated; the others go on\n  to start it again: wake n2\n", n2.Pid())
	for end := time.Now().Add(2 * time.Minute); !strings.Contains(l.printed(), death) && time.Now().Before(end); {
		time.Sleep(time.Millisecond) // sleep-ok: another goroutine prints, and nothing tells when
	}
	want := fmt.Sprintf("chaos: kill n1\nn2  http://none  pid=%d\nchaos: start n2\n", l.lives[1].Pid())
	if got := strings.Replace(l.printed(), death, "", 1); got != want || got == l.printed() {
		t.Errorf("printed:\n%s", l.printed())
	}
}

// A member that was told to leave by somebody else has not died.
func TestEndedInOrder(t *testing.T) {
	p, err := Start(exec.Command("true"))
	if err != nil {
		t.Fatal(err)
	}
	l := &lab{}
	c := newCluster(nil, &syncio.Writer{W: &l.text})
	c.restart = func(m member, _ *life) string { return "wake " + m.name }
	c.watch(member{name: "n9"}, &life{Process: p})
	c.deaths.Wait()
	if text := l.text.String(); !strings.HasPrefix(text, fmt.Sprintf("n9 pid=%d has ended in order: it has left the cluster", p.Pid())) {
		t.Error(text)
	}
}

// Without a control nobody can start the nodes again: the cluster ends with the last of them, or when it is told to.
func TestOutlive(t *testing.T) {
	l := sleepers(t, 2)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := l.outlive(ctx); err != nil {
		t.Errorf("told to end: %v", err)
	}
	for _, one := range l.lives {
		if err := one.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.outlive(t.Context()); err == nil || strings.Count(l.printed(), "died: signal: terminated") != 2 {
		t.Errorf("all have died: %v, printed:\n%s", err, l.printed())
	}
}

// What fails at the switches is told, and tried again by the next operation.
func TestSwitchesFail(t *testing.T) {
	l := sleepers(t, 2)
	f := l.lives[0].switches.(*fakeSwitches)
	f.fail(fmt.Errorf("await the switches: %w", os.ErrDeadlineExceeded))
	if err := l.chaos(t, "cut n1 n2"); err == nil || !strings.HasSuffix(err.Error(), "responded with status 500: apply the network faults to n1: await the switches: i/o timeout") {
		t.Errorf("cut: %v", err)
	}
	f.fail(nil)
	l.works(t, "heal")
	if got := l.inForce(); got != "" {
		t.Errorf("in force: %s", got)
	}
}

// fatalSwitches end their process when they are set.
type fatalSwitches struct {
	switches
	process *Process
}

func (f fatalSwitches) Set(chaos.Links, time.Duration) error {
	err := f.process.Signal(syscall.SIGTERM)
	f.process.EndsWithin(time.Minute)
	return errors.Join(err, errors.New("broken pipe"))
}

// A node that ends while its switches are set is said to have ended.
func TestNodeEndsAtItsStart(t *testing.T) {
	l := sleepers(t, 1)
	l.works(t, "kill n1")
	good := l.launch
	l.launch = func(m member) (*life, error) {
		one, err := good(m)
		if err == nil {
			one.switches = fatalSwitches{one.switches, one.Process}
		}
		return one, err
	}
	if err := l.chaos(t, "start n1"); err == nil || !strings.HasSuffix(err.Error(), "n1 has exited (signal: terminated); see its log messages for the reason") {
		t.Errorf("start: %v", err)
	}
}

// Many clients at once: each operation is done or refused as a whole, and in the end the switches are what the state
// says.
func TestConcurrentOperations(t *testing.T) {
	l := sleepers(t, 3)
	operations := []string{"kill n1", "start n1", "restart n2", "pause n2", "resume n2", "cut n1 n2", "cut n3 n1 --one-way", "heal"}
	var wg sync.WaitGroup
	for worker := range 4 {
		wg.Go(func() {
			rng := rand.New(rand.NewPCG(1, uint64(worker)))
			for range 12 {
				text := operations[rng.IntN(len(operations))]
				err := l.chaos(t, text)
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
			l.works(t, "resume "+n.Name)
		case control.Dead:
			l.works(t, "start "+n.Name)
		}
	}
	if got := strings.TrimSuffix("running running running; "+l.inForce(), "; "); got != l.shape() {
		t.Errorf("in force: %s; the state is %s", got, l.shape())
	}
}
