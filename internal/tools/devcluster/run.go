package devcluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/base/syncio"
	"cartwheel/internal/tools/chaos"
	"cartwheel/internal/tools/chaos/control"
)

// Config describes a cluster of nodes n1, n2, ... on 127.0.0.1.
type Config struct {
	Program string   // the cartwheel binary
	Flags   []string // of "serve", for every node, beside those that say who it is and where
	Nodes   int      // at least 1; not used once the members in Data have changed
	Port    int      // node i serves HTTP at Port+10*(i-1); its peer port is one above; 0 makes Run choose free ports
	Data    string   // the nodes keep their data in Data/n1, Data/n2, ...; empty: in a temporary directory that is removed at the end
	Chaos   bool     // let the control at Port+9 make faults, and not only add nodes
	Secure  bool     // require TLS and tokens; Data/certs has what that takes
	Latency string   // the name of a latency preset (see [control.Presets]), or empty for none

	Out  io.Writer // what the cluster is and does, for people and scripts
	Logs io.Writer // what the nodes say, each line with the node's name before it
	// Restart returns the words by which a person starts a dead node again. command is that of its process, without
	// what ties it to this program. It may be nil.
	Restart func(name string, command []string) string
	// Export returns the line by which a shell gets to a Secure cluster, from a URL and the files of authority and token.
	// It may be nil.
	Export func(url, ca, token string) string
	// Ready is called once, when all nodes serve and the control accepts requests. It may be nil, and must not block: the
	// control responds only after Ready has returned.
	Ready func(controlURL string, state control.State)

	temporary *tempDir // set by Run if Data was empty
}

// emulated reports whether the nodes communicate through package chaos, which can cut and delay their links.
func (cfg Config) emulated() bool { return cfg.Chaos || cfg.Latency != "" }

const (
	readyWithin = 60 * time.Second
	// ControlOffset is the control's port above the first node's, which no node can
	// have: theirs end like the first one's, or one higher.
	ControlOffset = 9

	untilStdinCloses = "--until-stdin-closes"
)

// Run starts the cluster and says on Out when it is ready. It returns after the last node has ended: when ctx ends,
// if a node cannot be started, and when all have died unless the control could start them again.
func Run(ctx context.Context, cfg Config) error {
	var err error
	if cfg.Latency, err = control.ParsePreset(cfg.Latency); err != nil {
		return err
	}
	if cfg.Data == "" {
		if cfg.temporary, err = newTempDir(); err != nil {
			return fmt.Errorf("create a temporary data directory: %w", err)
		}
		defer cfg.temporary.remove()
		cfg.Data = cfg.temporary.path
	}
	if cfg.Data, err = filepath.Abs(cfg.Data); err != nil { // the commands printed for restarts work anywhere
		return fmt.Errorf("find the data directory: %w", err)
	}
	var ports *reservation
	if cfg.Port == 0 {
		stored, gone := cfg.stored()
		if ports, err = reservePorts(autoRangeStart(ephemeralPorts()), max(cfg.Nodes, len(stored)+gone, 1)); err != nil {
			return err
		}
		defer ports.release()
		cfg.Port = ports.port
	}
	members, gone := cfg.stored()
	if len(members) == 0 {
		members, gone = cfg.members(), 0
	} else if len(members) != cfg.Nodes {
		fmt.Fprintf(cfg.Logs, "the cluster in %s has had membership changes, so dev starts its current members and ignores --nodes\n", cfg.Data)
	}
	listener, err := cfg.listen(members, ports)
	if err != nil {
		return err
	}
	if listener != nil {
		defer listener.Close()
	}
	cfg.Out, cfg.Logs = &syncio.Writer{W: cfg.Out}, &syncio.Writer{W: cfg.Logs}
	c := newCluster(members, cfg.Out)
	c.launch, c.place, c.restart, c.gone, c.ports = cfg.launch, cfg.member, cfg.restartHint, gone, ports
	c.breaks, c.emulated, c.latency.preset = cfg.Chaos, cfg.emulated(), cfg.Latency
	if c.trust, err = cfg.secure(members); err != nil {
		return fmt.Errorf("prepare certificates and tokens: %w", err)
	}
	defer c.close()
	if err := c.open(ctx); err != nil {
		return err
	}
	cfg.announce(c.url(members[0]), len(members))
	for i, l := range c.lives {
		c.watch(c.members[i], l)
	}
	if cfg.Ready != nil {
		cfg.Ready(cfg.controlURL(), c.state())
	}
	if c.emulated {
		return c.serve(ctx, listener)
	}
	if listener == nil {
		return c.outlive(ctx)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	served := make(chan error, 1)
	go func() { served <- c.serve(ctx, listener) }() // waited for below
	err = c.outlive(ctx)
	stop()
	return errors.Join(err, <-served)
}

// listen checks that the ports of the members are free, and returns the listener of the control. If the control's port
// is taken and only "dev add" and "dev remove" would need it, the listener is nil.
func (cfg Config) listen(members []member, reserved *reservation) (net.Listener, error) {
	if reserved != nil {
		return reserved.listeners[0], nil
	}
	if err := cfg.portsFree(members); err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", cfg.at(0, ControlOffset))
	if err != nil && (cfg.emulated() || cfg.Ready != nil) {
		return nil, fmt.Errorf("listen for \"cartwheel chaos\": %w", err)
	}
	return l, nil
}

func (cfg Config) controlURL() string { return "http://" + cfg.at(0, ControlOffset) }

// restartHint returns the command with which a person restarts a dead node.
func (cfg Config) restartHint(m member, l *life) string {
	command := slices.DeleteFunc(slices.Clone(l.cmd.Args), func(arg string) bool { return arg == untilStdinCloses })
	switch {
	case cfg.Restart != nil:
		return cfg.Restart(m.name, command)
	case cfg.emulated():
		return "cartwheel chaos start " + m.name + " --chaos-url " + cfg.controlURL()
	}
	return strings.Join(command, " ")
}

// announce says that the cluster is ready, and how to use it. first is the URL of a node.
func (cfg Config) announce(first string, nodes int) {
	page, use := first, "try: curl "+first+"/cluster"
	if cfg.Chaos {
		page = cfg.controlURL() // it outlives every node
		fmt.Fprintf(cfg.Out, "chaos  %s\n", page)
	}
	fmt.Fprintf(cfg.Out, "web console  %s/ui/\n", page)
	if cfg.Latency != "" {
		fmt.Fprintf(cfg.Out, "latency preset %s; to see its delays: cartwheel chaos status --chaos-url %s\n", cfg.Latency, cfg.controlURL())
	}
	if cfg.Secure {
		admin := cfg.certsPath(certs.AdminTokenFile)
		if cfg.Export != nil {
			fmt.Fprintln(cfg.Out, cfg.Export(first, cfg.caFile(), admin))
		}
		use = "ca=" + cfg.caFile() + " admin=" + admin
	}
	fmt.Fprintf(cfg.Out, "ready: %d nodes, data in %s; %s\n", nodes, cfg.Data, use)
}

// at returns the address of the i-th node's port that is so far above its first.
func (cfg Config) at(i, offset int) string {
	return loopback(cfg.Port + slotPorts*i + offset)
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
	if cfg.emulated() {
		addrs = append(addrs, cfg.at(0, ControlOffset))
	}
	for _, addr := range addrs {
		l, err := net.Listen("tcp", addr)
		if err != nil {
			host, port, _ := net.SplitHostPort(addr)
			return fmt.Errorf("cannot listen on port %s of %s (%v); choose different ports with --port", port, host, errors.Unwrap(errors.Unwrap(err)))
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

// launch starts a process of a node, with switches if its links can be cut or delayed.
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
	if cfg.emulated() {
		controller, err := chaos.Attach(cmd)
		if err != nil {
			return failed(err)
		}
		defer controller.Started()
		owned, l.switches = append(owned, controller), controller
	}
	cfg.temporary.keepFor(cmd)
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
	if c.emulated {
		for _, m := range c.members { // they wait for their first cuts and delays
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
				return fmt.Errorf("node %s exited before it was ready (%s)", c.members[i].name, l.Ended())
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
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 16)) // another program may have taken the port
	return err == nil && resp.StatusCode == http.StatusOK && string(body) == "OK\n"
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
