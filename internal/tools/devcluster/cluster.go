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

	"cartwheel/internal/server/ui"
	"cartwheel/internal/tools/chaos"
	"cartwheel/internal/tools/chaos/control"
)

const (
	// stopTimeout is how long a node may take to shut down gracefully.
	stopTimeout = 15 * time.Second
	// setLinksTimeout is how long a node may take to apply its cuts and delays. It includes the
	// startup of a new process.
	setLinksTimeout = 10 * time.Second
)

// member is the configuration of one node. It stays the same when the node's process is restarted.
type member struct {
	name string
	http string // host:port
	peer string // host:port
	dir  string // data directory
	zone string // empty in a cluster without zones

	joinAddrs []string // peer addresses to join; empty for the nodes that bootstrap the cluster
	weight    int      // weight of a joining node, or 0 for the default
	// otherPeers holds the peer addresses of all other nodes when a process starts. A node that has lost its data needs them
	// all, because any member may have left.
	otherPeers []string
}

// linkController cuts and delays the outgoing links of one node. *chaos.Controller implements it.
type linkController interface {
	// Set replaces the node's cuts and delays. It waits for the node's confirmation until the
	// timeout.
	Set(links chaos.Links, within time.Duration) error
}

// nodeProcess is one process incarnation of a member.
type nodeProcess struct {
	*Process
	links linkController // nil unless cluster.emulated is set

	paused        bool // guarded by cluster.mu
	exitRequested bool // stopped or killed by an operation; guarded by cluster.mu
	leaving       bool // will exit after handing off its data; guarded by cluster.mu
}

// cluster owns the processes of the members. Operations are serialized by opSem.
type cluster struct {
	memberAt func(i int) member // returns the member for port slot i, for a new node
	// retiredSlots is the number of port slots that earlier runs used and that no current member
	// has. New nodes get the slots after them.
	retiredSlots  int
	faultsEnabled bool         // whether the controller may inject faults
	emulated      bool         // the links between the nodes can be cut and delayed
	ports         *reservation // nil unless Run has chosen the ports
	tlsConfig     *tls.Config  // trusts the nodes' certificates; nil for plain HTTP
	launch        func(member) (*nodeProcess, error)
	restartHint   func(member, *nodeProcess) string // returns the command that restarts a dead node
	out           io.Writer
	opSem         chan struct{}
	watchers      sync.WaitGroup // one goroutine per watched process

	mu        sync.Mutex
	members   []member
	processes []*nodeProcess // the latest process of each member, indexed like members
	proxy     *ui.Proxy      // see consoleProxy; reset when a member is added
	cuts      []control.Cut
	latency   latency
	closing   bool // suppresses the reports of exiting processes
}

func newCluster(members []member, out io.Writer) *cluster {
	return &cluster{members: members, out: out, opSem: make(chan struct{}, 1), cuts: []control.Cut{}}
}

// clientURL returns the base URL of a member's HTTP API.
func (c *cluster) clientURL(m member) string {
	return control.Node{HTTP: m.http, TLS: c.tlsConfig != nil}.URL()
}

// launchAndAnnounce starts a process for a member, and prints its URL and process id.
func (c *cluster) launchAndAnnounce(m member) (*nodeProcess, error) {
	c.mu.Lock()
	for _, other := range c.members {
		if other.name != m.name {
			m.otherPeers = append(m.otherPeers, other.peer)
		}
	}
	c.mu.Unlock()
	l, err := c.launch(m)
	if err == nil {
		fmt.Fprintf(c.out, "%s  %s  pid=%d\n", m.name, c.clientURL(m), l.Pid())
	}
	return l, err
}

// watchExit starts a goroutine that reports when the process exits unexpectedly or has left the
// cluster.
func (c *cluster) watchExit(m member, l *nodeProcess) {
	c.watchers.Go(func() {
		<-l.Done()
		c.mu.Lock()
		expected, left := l.exitRequested || c.closing, l.leaving && !c.closing
		c.mu.Unlock()
		switch {
		case left:
			fmt.Fprintf(c.out, "%s pid=%d has left the cluster\n", m.name, l.Pid())
		case expected:
		case l.ExitCode() == 0: // a member can also be removed through the cluster's own API
			fmt.Fprintf(c.out, "%s pid=%d has ended in order: it has left the cluster, or was told to stop\n  if it is still a member, start it "+
				"again with: %s\n",
				m.name, l.Pid(), c.restartHint(m, l))
		default:
			fmt.Fprintf(c.out, "%s pid=%d died: %s; the others go on\n  to start it again: %s\n", m.name, l.Pid(), l.ExitStatus(), c.restartHint(m, l))
		}
	})
}

// close stops all processes gracefully, including paused ones. It kills those that are still
// running after stopTimeout.
func (c *cluster) close() {
	c.mu.Lock()
	c.closing = true
	processes := slices.Clone(c.processes)
	c.mu.Unlock()
	for _, l := range processes {
		l.RequestStop()
	}
	deadline := time.Now().Add(stopTimeout)
	for _, l := range processes {
		if !l.ExitsWithin(time.Until(deadline)) {
			l.Kill()
		}
	}
	c.watchers.Wait()
}

// state returns a snapshot of the nodes, cuts and delays. A process may exit at any time after the
// snapshot.
func (c *cluster) state() control.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := control.State{Cuts: slices.Clone(c.cuts)}
	for i, l := range c.processes {
		m := c.members[i]
		n := control.Node{Name: m.name, Zone: m.zone, State: control.Dead, HTTP: m.http, Peer: m.peer, TLS: c.tlsConfig != nil}
		if l.Running() {
			n.State, n.PID = control.Running, l.Pid()
			if l.paused {
				n.State = control.Paused
			}
		}
		s.Nodes = append(s.Nodes, n)
	}
	return c.latency.annotateState(s)
}

// applyOperation plans and executes a fault operation, sends the affected nodes their new cuts and
// delays, and prints the operation. The caller must hold opSem.
func (c *cluster) applyOperation(operation string, r control.Request) error {
	p, err := planOperation(c.state(), operation, r)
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
	for _, name := range p.nodesToSync {
		errs = append(errs, c.syncLinks(name))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	fmt.Fprintf(c.out, "chaos: %s\n", formatOperation(operation, r))
	return nil
}

// memberByName returns a member and its latest process. The member must exist.
func (c *cluster) memberByName(name string) (member, *nodeProcess) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.members, func(m member) bool { return m.name == name })
	return c.members[i], c.processes[i]
}

// runStep executes one step of a plan on the named node.
func (c *cluster) runStep(s step, name string) error {
	m, l := c.memberByName(name)
	switch s {
	case stepKill:
		return c.terminateProcess(name, l, syscall.SIGKILL)
	case stepStop:
		return c.terminateProcess(name, l, syscall.SIGTERM)
	case stepStart:
		return c.startMember(m)
	case stepWipe:
		if err := Wipe(m.dir); err != nil {
			return fmt.Errorf("wipe %s: %w", name, err)
		}
		return nil
	}
	signal, send := syscall.SIGSTOP, l.Pause
	if s == stepResume {
		signal, send = syscall.SIGCONT, l.Resume
	}
	if err := send(); err != nil {
		return fmt.Errorf("send %v to %s: %w", signal, name, err)
	}
	c.mu.Lock()
	l.paused = s == stepPause
	c.mu.Unlock()
	return nil
}

// terminateProcess sends a signal to the process of the named node, and fails unless the process
// exits within stopTimeout. It marks the exit as requested, so that watchExit does not report it.
func (c *cluster) terminateProcess(name string, l *nodeProcess, signal os.Signal) error {
	c.mu.Lock()
	l.exitRequested = true
	c.mu.Unlock()
	if err := l.Signal(signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("send %v to %s: %w", signal, name, err)
	}
	if !l.ExitsWithin(stopTimeout) {
		return fmt.Errorf(`%s did not exit within %v; use "cartwheel chaos kill"`, name, stopTimeout)
	}
	return nil
}

// startMember starts a process for a new or dead member, records it in the cluster, and watches for
// its exit. It does not wait until the node is ready, because a partitioned node may never become
// ready.
func (c *cluster) startMember(m member) error {
	l, err := c.launchAndAnnounce(m)
	if err != nil {
		return err
	}
	c.mu.Lock()
	if i := slices.IndexFunc(c.members, func(o member) bool { return o.name == m.name }); i >= 0 {
		c.processes[i] = l
	} else {
		c.members, c.processes = append(c.members, m), append(c.processes, l)
		c.proxy = nil
	}
	c.mu.Unlock()
	c.watchExit(m, l)
	return nil
}

// syncLinks sends a running node its current cuts and delays, and waits up to setLinksTimeout for
// the node to apply them. It skips a paused or dead node, which sends nothing and gets them when it
// is resumed or started.
func (c *cluster) syncLinks(name string) error {
	current := c.state()
	if n, err := findNode(current, name); err != nil || n.State != control.Running {
		return err
	}
	_, l := c.memberByName(name)
	err := l.links.Set(chaos.Links{Cut: blockedPeers(current, name), Delays: outgoingDelays(current, name)}, setLinksTimeout)
	if err == nil {
		return nil
	}
	// The pipe closes shortly before the process exits, so wait a moment for the exit.
	if !errors.Is(err, os.ErrDeadlineExceeded) && l.ExitsWithin(time.Second) {
		return fmt.Errorf("%s has exited (%s); see its log messages for the reason", name, l.ExitStatus())
	}
	return fmt.Errorf("apply the network faults to %s: %w", name, err)
}
