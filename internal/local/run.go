package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"cartwheel/internal/certs"
	"cartwheel/internal/chaos"
)

// Config describes a cluster of nodes n1, n2, ... on 127.0.0.1.
type Config struct {
	Program string   // the cartwheel binary
	Flags   []string // of "serve", for every node, beside those that say who it is and where
	Nodes   int      // at least 1; not used once the members in Data have changed
	Port    int      // node i serves HTTP at Port+10*(i-1); its peer port is one above
	Data    string   // the nodes keep their data in Data/n1, Data/n2, ...; empty: in a temporary directory that is removed at the end
	Chaos   bool     // let the control at Port+9 make faults, and not only add nodes
	Secure  bool     // require TLS and tokens; Data/certs has what that takes

	Out  io.Writer // what the cluster is and does, for people and scripts
	Logs io.Writer // what the nodes say, each line with the node's name before it
	// Restart returns the words by which a person starts a dead node again. command is that of its process, without
	// what ties it to this program.
	Restart func(name string, command []string) string
	// Export returns the line by which a shell gets to a Secure cluster, from a URL and the files of authority and token.
	Export func(url, ca, token string) string
}

const (
	readyWithin = 60 * time.Second
	// ControlOffset is the control's port above the first node's, which no node can
	// have: theirs end like the first one's, or one higher.
	ControlOffset = 9

	untilStdinCloses = "--until-stdin-closes"
)

// Run starts the cluster and says on Out when it is ready. It returns after the last node has ended: when ctx ends,
// if a node cannot be started, and when all have died unless the control of faults could start them again.
func Run(ctx context.Context, cfg Config) error {
	if cfg.Data == "" {
		dir, err := os.MkdirTemp("", "cartwheel-dev-")
		if err != nil {
			return fmt.Errorf("make a temporary data directory: %w", err)
		}
		defer os.RemoveAll(dir)
		cfg.Data = dir
	}
	var err error
	if cfg.Data, err = filepath.Abs(cfg.Data); err != nil { // the commands printed for restarts work anywhere
		return fmt.Errorf("find the data directory: %w", err)
	}
	members, gone := cfg.stored()
	if len(members) == 0 {
		members, gone = cfg.members(), 0
	} else if len(members) != cfg.Nodes {
		fmt.Fprintf(cfg.Logs, "the members in %s have changed: dev starts the present ones, whatever --nodes says\n", cfg.Data)
	}
	if err := cfg.portsFree(members); err != nil {
		return err
	}
	cfg.Out, cfg.Logs = &lockedWriter{w: cfg.Out}, &lockedWriter{w: cfg.Logs}
	control, err := net.Listen("tcp", cfg.at(0, ControlOffset))
	switch {
	case err == nil:
		defer control.Close()
	case cfg.Chaos:
		return fmt.Errorf("listen for \"cartwheel chaos\": %w", err)
	default:
		control = nil // somebody else has the port: this cluster only cannot grow
	}
	c := newCluster(members, cfg.Out)
	c.launch, c.place, c.breaks, c.gone = cfg.launch, cfg.member, cfg.Chaos, gone
	if c.trust, err = cfg.secure(members); err != nil {
		return fmt.Errorf("prepare certificates and tokens: %w", err)
	}
	c.restart = func(m member, l *life) string {
		tie := func(arg string) bool { return arg == untilStdinCloses }
		return cfg.Restart(m.name, slices.DeleteFunc(slices.Clone(l.cmd.Args), tie))
	}
	defer c.close()
	if err := c.open(ctx); err != nil {
		return err
	}
	cfg.announce(c.url(members[0]), len(members))
	for i, l := range c.lives {
		c.watch(c.members[i], l)
	}
	if cfg.Chaos {
		return c.serve(ctx, control)
	}
	if control == nil {
		return c.outlive(ctx)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	served := make(chan error, 1)
	go func() { served <- c.serve(ctx, control) }() // waited for below
	err = c.outlive(ctx)
	stop()
	return errors.Join(err, <-served)
}

// announce says that the cluster is ready, and how to use it. first is the URL of a node.
func (cfg Config) announce(first string, nodes int) {
	page, use := first, "try: curl "+first+"/cluster"
	if cfg.Chaos {
		page = "http://" + cfg.at(0, ControlOffset) // it outlives every node
		fmt.Fprintf(cfg.Out, "chaos  %s\n", page)
	}
	fmt.Fprintf(cfg.Out, "page   %s/ui/\n", page)
	if cfg.Secure {
		admin := cfg.certsPath(certs.AdminTokenFile)
		fmt.Fprintln(cfg.Out, cfg.Export(first, cfg.caFile(), admin))
		use = "ca=" + cfg.caFile() + " admin=" + admin
	}
	fmt.Fprintf(cfg.Out, "ready: %d nodes, data in %s; %s\n", nodes, cfg.Data, use)
}

// at returns the address of the i-th node's port that is so far above its first.
func (cfg Config) at(i, offset int) string {
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(cfg.Port+10*i+offset))
}

func (cfg Config) members() []member {
	all := make([]member, cfg.Nodes)
	for i := range all {
		all[i] = cfg.member(i)
	}
	return all
}

// member returns the place of the i-th node.
func (cfg Config) member(i int) member {
	name := fmt.Sprintf("n%d", i+1)
	return member{name: name, http: cfg.at(i, 0), peer: cfg.at(i, 1), dir: filepath.Join(cfg.Data, name)}
}

// portsFree finds a taken port before any node has to.
func (cfg Config) portsFree(members []member) error {
	var addrs []string
	for _, m := range members {
		addrs = append(addrs, m.http, m.peer)
	}
	if cfg.Chaos {
		addrs = append(addrs, cfg.at(0, ControlOffset))
	}
	for _, addr := range addrs {
		l, err := net.Listen("tcp", addr)
		if err != nil {
			host, port, _ := net.SplitHostPort(addr)
			return fmt.Errorf("port %s of %s cannot be used (%v); choose others with --port", port, host, errors.Unwrap(errors.Unwrap(err)))
		}
		l.Close()
	}
	return nil
}

// command returns the command line of a node.
func (cfg Config) command(m member) []string {
	args := []string{cfg.Program, "serve", "--name", m.name, "--data", m.dir, "--http", m.http, "--peer", m.peer}
	if cfg.Secure {
		args = append(args, "--certs", cfg.certsPath(m.name), "--tokens", cfg.certsPath(certs.TokensFile), "--tls=require", "--auth=require")
	}
	if len(m.joins) > 0 {
		args = append(append(args, cfg.Flags...), untilStdinCloses, "--join", strings.Join(m.joins, ","))
		if m.weight > 0 {
			args = append(args, "--weight", strconv.Itoa(m.weight))
		}
		return args
	}
	args = append(args, "--expect", strconv.Itoa(cfg.Nodes))
	args = append(append(args, cfg.Flags...), untilStdinCloses)
	if first := cfg.at(0, 1); m.peer != first {
		args = append(args, "--join", first)
	}
	return args
}

// launch starts a process of a node, with switches if its links are to be cut.
func (cfg Config) launch(m member) (*life, error) {
	failed := func(err error) (*life, error) { return nil, fmt.Errorf("start node %s: %w", m.name, err) }
	if err := cfg.certify(m); err != nil {
		return failed(err)
	}
	args := cfg.command(m)
	cmd := exec.Command(args[0], args[1:]...)
	// A group of its own: Ctrl-C reaches this program alone, which then stops the nodes in order.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if _, err := cmd.StdinPipe(); err != nil { // it closes with this program, whatever ends that
		return failed(err)
	}
	lines := &nodeLines{to: cfg.Logs, name: m.name}
	cmd.Stderr = lines
	owned, l := []io.Closer{lines}, &life{}
	if cfg.Chaos {
		controller, err := chaos.Attach(cmd)
		if err != nil {
			return failed(err)
		}
		defer controller.Started()
		owned, l.switches = append(owned, controller), controller
	}
	var err error
	if l.Process, err = Start(cmd, owned...); err != nil {
		return failed(err)
	}
	return l, nil
}

// open starts every member and returns when all serve.
func (c *cluster) open(ctx context.Context) error {
	for _, m := range c.members {
		l, err := c.spawn(m)
		if err != nil {
			return err
		}
		c.lives = append(c.lives, l)
	}
	if c.breaks {
		for _, m := range c.members { // they wait for their first switches, all open
			if err := c.renew(m.name); err != nil {
				return fmt.Errorf("node %w", err)
			}
		}
	}
	return c.allReady(ctx)
}

// allReady waits until every node serves.
func (c *cluster) allReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, readyWithin, fmt.Errorf("the nodes were not ready within %v", readyWithin))
	defer cancel()
	web := &http.Client{Timeout: time.Second, Transport: &http.Transport{TLSClientConfig: c.trust.Clone()}}
	defer web.CloseIdleConnections()
	for i, l := range c.lives {
	waiting:
		for !ready(ctx, web, c.url(c.members[i])) {
			select {
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-l.Done():
				if len(c.members[i].joins) > 0 && l.ExitCode() == 0 {
					break waiting // it was leaving when the cluster stopped, and has left now
				}
				return fmt.Errorf("node %s ended before it was ready (%s)", c.members[i].name, l.Ended())
			case <-time.After(50 * time.Millisecond):
			}
		}
	}
	return nil
}

// ready reports whether the node at the URL serves.
func ready(ctx context.Context, web *http.Client, url string) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/readyz", nil)
	if err != nil {
		return false
	}
	resp, err := web.Do(req)
	if err != nil {
		return false
	}
	resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// outlive waits until ctx ends, or all nodes have died.
func (c *cluster) outlive(ctx context.Context) error {
	for i := 0; ; i++ {
		c.mu.Lock()
		all := c.lives // new ones may have come
		c.mu.Unlock()
		if i == len(all) {
			break
		}
		select {
		case <-ctx.Done():
			return nil
		case <-all[i].Done():
		}
	}
	c.deaths.Wait() // all has been said
	return errors.New("all nodes have died")
}
