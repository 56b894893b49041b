package devcluster

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"cartwheel/internal/tools/chaos"
	"cartwheel/internal/tools/chaos/control"
)

const (
	// stopWithin is how long a node may take to end in order.
	stopWithin = 15 * time.Second
	// switchWithin bounds how long a node may take to put its cuts in force; a new one has to start first.
	switchWithin = 10 * time.Second
)

// member is a node's place in the cluster, which its processes take one after the other.
type member struct {
	name string
	http string // host:port
	peer string // host:port
	dir  string // of its data

	joins  []string // peer addresses of members, if the node came when the cluster was there
	weight int      // of such a node; 0: the default
}

// switches cut and delay a node's links.
type switches interface {
	// Set replaces the node's cuts and delays, and waits at most that long.
	Set(links chaos.Links, within time.Duration) error
}

// life is one process of a member.
type life struct {
	*Process
	switches switches // nil unless cluster.emulated is set

	paused bool // guarded by cluster.mu
	wanted bool // somebody asked for its end; guarded by cluster.mu
	leaves bool // it ends when it has handed over what it has; guarded by cluster.mu
}

// cluster owns the processes of its members. Operations come one at a time, by whoever holds turn.
type cluster struct {
	place    func(i int) member // of a new node
	gone     int                // places of earlier runs that no member has; new nodes come after them
	breaks   bool               // faults may be made
	emulated bool               // the links between the nodes can be cut and delayed
	ports    *reservation       // nil unless Run has chosen the ports
	trust    *tls.Config        // of the nodes' certificates; nil: they speak plain HTTP
	launch   func(member) (*life, error)
	restart  func(member, *life) string // how a person starts a dead node again
	out      io.Writer
	turn     chan struct{}
	deaths   sync.WaitGroup // one goroutine for each process that is watched

	mu      sync.Mutex
	members []member
	lives   []*life // the latest process of each member
	cuts    []control.Cut
	latency latency
	closing bool // no death is worth a word any more
}

func newCluster(members []member, out io.Writer) *cluster {
	return &cluster{members: members, out: out, turn: make(chan struct{}, 1), cuts: []control.Cut{}}
}

// url returns where clients reach a member.
func (c *cluster) url(m member) string { return control.Node{HTTP: m.http, TLS: c.trust != nil}.URL() }

// spawn starts a process of a member and says where it is.
func (c *cluster) spawn(m member) (*life, error) {
	l, err := c.launch(m)
	if err == nil {
		fmt.Fprintf(c.out, "%s  %s  pid=%d\n", m.name, c.url(m), l.Pid())
	}
	return l, err
}

// watch reports when a process has ended although nobody asked for that.
func (c *cluster) watch(m member, l *life) {
	c.deaths.Go(func() {
		<-l.Done()
		c.mu.Lock()
		expected, left := l.wanted || c.closing, l.leaves && !c.closing
		c.mu.Unlock()
		switch {
		case left:
			fmt.Fprintf(c.out, "%s pid=%d has left the cluster\n", m.name, l.Pid())
		case expected:
		case l.ExitCode() == 0: // members can be told to leave without this program
			fmt.Fprintf(c.out, "%s pid=%d has ended in order: it has left the cluster, or was told to stop\n  if it is still a member, start it "+
				"again with: %s\n",
				m.name, l.Pid(), c.restart(m, l))
		default:
			fmt.Fprintf(c.out, "%s pid=%d died: %s; the others go on\n  to start it again: %s\n", m.name, l.Pid(), l.Ended(), c.restart(m, l))
		}
	})
}

// close ends all processes in order, paused ones too. Those that take too long are killed.
func (c *cluster) close() {
	c.mu.Lock()
	c.closing = true
	lives := slices.Clone(c.lives)
	c.mu.Unlock()
	for _, l := range lives {
		l.AskToStop()
	}
	end := time.Now().Add(stopWithin)
	for _, l := range lives {
		if !l.EndsWithin(time.Until(end)) {
			l.Kill()
		}
	}
	c.deaths.Wait()
}

// state returns all nodes, cuts and delays. A process may end at any moment.
func (c *cluster) state() control.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := control.State{Cuts: slices.Clone(c.cuts)}
	for i, l := range c.lives {
		m := c.members[i]
		n := control.Node{Name: m.name, State: control.Dead, HTTP: m.http, Peer: m.peer, TLS: c.trust != nil}
		if l.Running() {
			n.State, n.PID = control.Running, l.Pid()
			if l.paused {
				n.State = control.Paused
			}
		}
		s.Nodes = append(s.Nodes, n)
	}
	return c.latency.describe(s)
}

// do carries out an operation.
func (c *cluster) do(operation string, r control.Request) error {
	p, err := decide(c.state(), operation, r)
	if err != nil {
		return err
	}
	for _, s := range p.steps {
		if err := c.runStep(s, p.node); err != nil {
			return err
		}
	}
	c.mu.Lock()
	c.cuts = p.cuts
	if p.latency != nil {
		c.latency = *p.latency
	}
	c.mu.Unlock()
	var errs []error
	for _, name := range p.renew {
		errs = append(errs, c.renew(name))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	fmt.Fprintf(c.out, "chaos: %s\n", words(operation, r))
	return nil
}

// of returns a member's place, and its latest process.
func (c *cluster) of(name string) (member, *life) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.members, func(m member) bool { return m.name == name })
	return c.members[i], c.lives[i]
}

// runStep takes one step of a plan.
func (c *cluster) runStep(s step, name string) error {
	m, l := c.of(name)
	switch s {
	case kill:
		return c.endProcess(name, l, syscall.SIGKILL)
	case stop:
		return c.endProcess(name, l, syscall.SIGTERM)
	case start:
		return c.start(m)
	case wipe:
		if err := Wipe(m.dir); err != nil {
			return fmt.Errorf("wipe %s: %w", name, err)
		}
		return nil
	}
	signal, send := syscall.SIGSTOP, l.Pause
	if s == resume {
		signal, send = syscall.SIGCONT, l.Resume
	}
	if err := send(); err != nil {
		return fmt.Errorf("send %v to %s: %w", signal, name, err)
	}
	c.mu.Lock()
	l.paused = s == pause
	c.mu.Unlock()
	return nil
}

// endProcess ends a process by a signal.
func (c *cluster) endProcess(name string, l *life, signal os.Signal) error {
	c.mu.Lock()
	l.wanted = true
	c.mu.Unlock()
	if err := l.Signal(signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("send %v to %s: %w", signal, name, err)
	}
	if !l.EndsWithin(stopWithin) {
		return fmt.Errorf(`%s did not exit within %v; use "cartwheel chaos kill"`, name, stopWithin)
	}
	return nil
}

// start starts a dead node on its data and its ports. It does not wait until the node is ready: behind cuts it may
// never be.
func (c *cluster) start(m member) error {
	l, err := c.spawn(m)
	if err != nil {
		return err
	}
	c.mu.Lock()
	if i := slices.IndexFunc(c.members, func(o member) bool { return o.name == m.name }); i >= 0 {
		c.lives[i] = l
	} else {
		c.members, c.lives = append(c.members, m), append(c.lives, l)
	}
	c.mu.Unlock()
	c.watch(m, l)
	return nil
}

// renew puts a node's cuts and delays in force. A paused node sends nothing and gets them when it is resumed, a dead one when it
// is started.
func (c *cluster) renew(name string) error {
	now := c.state()
	if n, err := find(now, name); err != nil || n.State != control.Running {
		return err
	}
	_, l := c.of(name)
	err := l.switches.Set(chaos.Links{Cut: cutOff(now, name), Delays: outgoingDelays(now, name)}, switchWithin)
	if err == nil {
		return nil
	}
	// The pipe ends a little before the process.
	if !errors.Is(err, os.ErrDeadlineExceeded) && l.EndsWithin(time.Second) {
		return fmt.Errorf("%s has exited (%s); see its log messages for the reason", name, l.Ended())
	}
	return fmt.Errorf("apply the network faults to %s: %w", name, err)
}
