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
	Flags   []string // extra flags for every node's "cartwheel serve"
	Nodes   int      // at least 1; ignored if the cluster in Data has had membership changes
	Port    int      // node i serves HTTP at Port+10*(i-1); its peer port is one above; 0 makes Run choose free ports
	// Data is the parent of the data directories n1, n2, ... If it is empty, Run uses a temporary
	// directory and removes it at the end.
	Data    string
	Chaos   bool   // let the controller at Port+9 inject faults
	Secure  bool   // require TLS and tokens, which are kept in Data/certs
	Latency string // the input of [control.ParseLatency], or empty for none
	Zones   int    // the number of zones z1, z2, ..., to which the nodes are assigned in turn; 0, or see [CheckZones]

	Out  io.Writer // status messages, for people and scripts
	Logs io.Writer // the nodes' logs, with the node's name before each line
	// Restart optionally returns the shell command with which a user restarts a dead node. command
	// is the node's command line, without the flag that ties the node to this process.
	Restart func(name string, command []string) string
	// Export optionally returns a shell command that sets up the environment for a Secure cluster,
	// from a node's URL and the paths of the CA certificate and the admin token.
	Export func(url, ca, token string) string
	// Ready is called once, when all nodes are ready and the controller accepts connections. It may
	// be nil. It must not block, because the controller responds only after Ready has returned.
	Ready func(controlURL string, state control.State)

	temporary *tempDir // set by Run if Data was empty
}

// isEmulated reports whether the nodes communicate through package chaos, which can cut and delay
// their links.
func (cfg Config) isEmulated() bool { return cfg.Chaos || cfg.Latency != "" }

const (
	readyTimeout = 60 * time.Second
	// ControlOffset is the distance of the controller's port from the first node's HTTP port. It
	// cannot collide with a node, because nodes use only the offsets 0 and 1 in each slot of ten
	// ports.
	ControlOffset = 9

	untilStdinCloses = "--until-stdin-closes"
)

// Run starts the cluster, prints a "ready" line to cfg.Out, and serves the controller's API. It
// runs until ctx is done, a node fails to start, or all nodes have died and the controller cannot
// restart them. It then stops all nodes, waits for them to exit, and removes the data directory if
// it was temporary.
func Run(ctx context.Context, cfg Config) error {
	var err error
	if cfg.Latency, err = control.ParseLatency(cfg.Latency, cfg.Zones); err != nil {
		return err
	}
	if cfg.Data == "" {
		if cfg.temporary, err = newTempDir(); err != nil {
			return fmt.Errorf("create a temporary data directory: %w", err)
		}
		defer cfg.temporary.remove()
		cfg.Data = cfg.temporary.path
	}
	if cfg.Data, err = filepath.Abs(cfg.Data); err != nil { // so that the printed restart commands work in any directory
		return fmt.Errorf("find the data directory: %w", err)
	}
	if err := cfg.checkStoredZones(); err != nil {
		return err
	}
	var ports *reservation
	if cfg.Port == 0 {
		stored, retiredSlots := cfg.storedMembers()
		if ports, err = reservePorts(autoRangeStart(ephemeralPorts()), max(cfg.Nodes, len(stored)+retiredSlots, 1)); err != nil {
			return err
		}
		defer ports.release()
		cfg.Port = ports.port
	}
	members, retiredSlots := cfg.storedMembers()
	if len(members) == 0 {
		members, retiredSlots = cfg.initialMembers(), 0
	} else if len(members) != cfg.Nodes {
		fmt.Fprintf(cfg.Logs, "the cluster in %s has had membership changes, so dev starts its current members and ignores --nodes\n", cfg.Data)
	}
	listener, err := cfg.openControlListener(members, ports)
	if err != nil {
		return err
	}
	if listener != nil {
		defer listener.Close()
	}
	cfg.Out, cfg.Logs = &syncio.Writer{W: cfg.Out}, &syncio.Writer{W: cfg.Logs}
	c := newCluster(members, cfg.Out)
	c.launch, c.memberAt, c.restartHint, c.retiredSlots, c.ports = cfg.launchNode, cfg.memberAt, cfg.restartHint, retiredSlots, ports
	c.faultsEnabled, c.emulated, c.latency.preset = cfg.Chaos, cfg.isEmulated(), cfg.Latency
	if c.tlsConfig, err = cfg.ensureCredentials(members); err != nil {
		return fmt.Errorf("prepare certificates and tokens: %w", err)
	}
	defer c.close()
	if err := c.startAll(ctx); err != nil {
		return err
	}
	if err := cfg.awaitMembersUp(ctx, c); err != nil {
		return err
	}
	state := c.state()
	for _, zone := range state.Zones() {
		fmt.Fprintf(cfg.Out, "zone %s  %s\n", zone, strings.Join(state.NodesIn(zone), " "))
	}
	cfg.printReady(c.clientURL(members[0]), len(members))
	for i, l := range c.processes {
		c.watchExit(c.members[i], l)
	}
	if cfg.Ready != nil {
		cfg.Ready(cfg.controlURL(), c.state())
	}
	if c.emulated {
		return c.serveControl(ctx, listener)
	}
	if listener == nil {
		return c.waitWhileNodesRun(ctx)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	served := make(chan error, 1)
	go func() { served <- c.serveControl(ctx, listener) }() // waited for below
	err = c.waitWhileNodesRun(ctx)
	stop()
	return errors.Join(err, <-served)
}

// openControlListener returns the controller's listener. If the ports are reserved, that is the
// reservation's first listener. Otherwise it first checks that the ports of the members are free.
// If the controller's port is taken and only "dev add" and "dev remove" would need it, the listener
// is nil.
func (cfg Config) openControlListener(members []member, reserved *reservation) (net.Listener, error) {
	if reserved != nil {
		return reserved.listeners[0], nil
	}
	if err := cfg.checkPortsFree(members); err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", cfg.slotAddr(0, ControlOffset))
	if err != nil && (cfg.isEmulated() || cfg.Ready != nil) {
		return nil, fmt.Errorf("listen for \"cartwheel chaos\": %w", err)
	}
	return l, nil
}

func (cfg Config) controlURL() string { return "http://" + cfg.slotAddr(0, ControlOffset) }

// chaosURL returns the URL of the controller if it injects faults, and otherwise "". The nodes' web consoles link to its Lab.
func (cfg Config) chaosURL() string {
	if !cfg.Chaos {
		return ""
	}
	return cfg.controlURL()
}

// restartHint returns the command with which a user restarts a dead node.
func (cfg Config) restartHint(m member, l *nodeProcess) string {
	command := slices.DeleteFunc(slices.Clone(l.cmd.Args), func(arg string) bool { return arg == untilStdinCloses })
	switch {
	case cfg.Restart != nil:
		return cfg.Restart(m.name, command)
	case cfg.isEmulated():
		return "cartwheel chaos start " + m.name + " --chaos-url " + cfg.controlURL()
	}
	return strings.Join(command, " ")
}

// printReady prints that the cluster is ready, and how to use it. firstURL is the URL of the first
// node.
func (cfg Config) printReady(firstURL string, nodes int) {
	consoleURL, usage := firstURL, "try: curl "+firstURL+"/cluster"
	if cfg.Chaos {
		consoleURL = cfg.controlURL() // this console keeps working when nodes are killed
		fmt.Fprintf(cfg.Out, "chaos  %s\n", consoleURL)
	}
	fmt.Fprintf(cfg.Out, "web console  %s/ui/\n", consoleURL)
	if cfg.Latency != "" {
		fmt.Fprintf(cfg.Out, "latency preset %s; to see its delays: cartwheel chaos status --chaos-url %s\n", cfg.Latency, cfg.controlURL())
	}
	if cfg.Secure {
		admin := cfg.certsPath(certs.AdminTokenFile)
		if cfg.Export != nil {
			fmt.Fprintln(cfg.Out, cfg.Export(firstURL, cfg.caFile(), admin))
		}
		usage = "ca=" + cfg.caFile() + " admin=" + admin
	} else {
		keyURL := firstURL + "/v1/buckets/hello/keys/world"
		fmt.Fprintf(cfg.Out, "to write a key: curl -X PUT %s --json '{\"n\":1}'\n", keyURL)
		fmt.Fprintf(cfg.Out, "to read it:     curl %s\n", keyURL)
	}

	// Scripts parse this line, so its text must not change, and it must come last.
	fmt.Fprintf(cfg.Out, "ready: %d nodes, data in %s; %s\n", nodes, cfg.Data, usage)
}

// slotAddr returns the loopback address of the port at the given offset in slot i.
func (cfg Config) slotAddr(i, offset int) string {
	return loopback(cfg.Port + slotPorts*i + offset)
}

func (cfg Config) initialMembers() []member {
	all := make([]member, cfg.Nodes)
	for i := range all {
		all[i] = cfg.memberAt(i)
	}
	return all
}

// memberAt returns the member that uses port slot i, counting from 0.
func (cfg Config) memberAt(i int) member {
	name := fmt.Sprintf("n%d", i+1)
	return member{name: name, zone: cfg.ZoneOf(i + 1), http: cfg.slotAddr(i, 0), peer: cfg.slotAddr(i, 1), dir: filepath.Join(cfg.Data, name)}
}

// checkPortsFree returns an error if a port that the cluster needs is in use, before any node is
// started.
func (cfg Config) checkPortsFree(members []member) error {
	var addrs []string
	for _, m := range members {
		addrs = append(addrs, m.http, m.peer)
	}
	if cfg.isEmulated() {
		addrs = append(addrs, cfg.slotAddr(0, ControlOffset))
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

// commandLine returns the command line of a node's process.
func (cfg Config) commandLine(m member) []string {
	args := []string{cfg.Program, "serve", "--name", m.name, "--data", m.dir, "--http", m.http, "--peer", m.peer}
	if m.zone != "" {
		args = append(args, "--zone", m.zone)
	}
	if cfg.Secure {
		args = append(args, "--certs", cfg.certsPath(m.name), "--tokens", cfg.certsPath(certs.TokensFile), "--tls=require", "--auth=require")
	}
	if len(m.joinAddrs) == 0 {
		args = append(args, "--expect", strconv.Itoa(cfg.Nodes))
	}
	args = append(append(args, cfg.Flags...), untilStdinCloses)
	if seeds := slices.Concat(m.joinAddrs, m.otherPeers); len(seeds) > 0 {
		slices.Sort(seeds)
		args = append(args, "--join", strings.Join(slices.Compact(seeds), ","))
	}
	if m.weight > 0 {
		args = append(args, "--weight", strconv.Itoa(m.weight))
	}
	return args
}

// launchNode starts a "cartwheel serve" process for a member, and does not wait until the node is
// ready. In a secure cluster, it first issues the node's certificate if that is missing. If links
// can be cut or delayed (see isEmulated), it attaches a link controller, and the node waits for the
// first syncLinks.
//
// The node logs to cfg.Logs, runs in its own process group, and stops when this process exits. A
// temporary data directory is kept until the node has exited.
func (cfg Config) launchNode(m member) (*nodeProcess, error) {
	failed := func(err error) (*nodeProcess, error) { return nil, fmt.Errorf("start node %s: %w", m.name, err) }
	if err := cfg.ensureNodeCert(m); err != nil {
		return failed(err)
	}
	args := cfg.commandLine(m)
	cmd := exec.Command(args[0], args[1:]...)
	// Use a separate process group, so that Ctrl-C reaches only this process, which then stops the
	// nodes gracefully.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	// The pipe closes however this process exits, which makes the node stop.
	if _, err := cmd.StdinPipe(); err != nil {
		return failed(err)
	}
	lines := &prefixWriter{out: cfg.Logs, name: m.name}
	cmd.Stderr = lines
	owned, l := []io.Closer{lines}, &nodeProcess{}
	if cfg.isEmulated() {
		controller, err := chaos.Attach(cmd)
		if err != nil {
			return failed(err)
		}
		defer controller.Started()
		cmd.Env = append(cmd.Environ(), "CARTWHEEL_CHAOS="+cfg.chaosURL())
		owned, l.links = append(owned, controller), controller
	}
	cfg.temporary.keepFor(cmd)
	var err error
	if l.Process, err = Start(cmd, owned...); err != nil {
		return failed(err)
	}
	return l, nil
}

// startAll starts every member, sends each its initial cuts and delays if the network is emulated,
// and waits until all are ready. After an error, the caller must call close to stop the nodes that
// were started.
func (c *cluster) startAll(ctx context.Context) error {
	for _, m := range c.members {
		l, err := c.launchAndAnnounce(m)
		if err != nil {
			return err
		}
		c.processes = append(c.processes, l)
	}
	if c.emulated {
		for _, m := range c.members { // each node waits for its first cuts and delays
			if err := c.syncLinks(m.name); err != nil {
				return fmt.Errorf("node %w", err)
			}
		}
	}
	return c.awaitAllReady(ctx)
}

// awaitAllReady waits up to readyTimeout until every node is ready. It fails if a node exits first,
// unless the node has finished leaving the cluster and exits cleanly.
func (c *cluster) awaitAllReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, readyTimeout, fmt.Errorf("the nodes were not ready within %v", readyTimeout))
	defer cancel()
	httpClient := &http.Client{Timeout: time.Second, Transport: &http.Transport{TLSClientConfig: c.tlsConfig.Clone()}}
	defer httpClient.CloseIdleConnections()
	for i, l := range c.processes {
	waiting:
		for !isReady(ctx, httpClient, c.clientURL(c.members[i])) {
			select {
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-l.Done():
				if len(c.members[i].joinAddrs) > 0 && l.ExitCode() == 0 {
					break waiting // the node was leaving when the cluster last stopped, and has now left
				}
				return fmt.Errorf("node %s exited before it was ready (%s)", c.members[i].name, l.ExitStatus())
			case <-time.After(50 * time.Millisecond):
			}
		}
	}
	return nil
}

// isReady reports whether /readyz succeeds on the node at url.
func isReady(ctx context.Context, httpClient *http.Client, url string) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/readyz", nil)
	if err != nil {
		return false
	}
	resp, err := httpClient.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 16)) // check the body, because another program may have taken the port
	return err == nil && resp.StatusCode == http.StatusOK && string(body) == "OK\n"
}

// waitWhileNodesRun blocks until ctx is done, and then returns nil. It returns an error if all
// nodes exit first.
func (c *cluster) waitWhileNodesRun(ctx context.Context) error {
	for i := 0; ; i++ {
		c.mu.Lock()
		all := c.processes // nodes may have been added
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
	c.watchers.Wait() // let the watchers print their reports first
	return errors.New("all nodes have died")
}
