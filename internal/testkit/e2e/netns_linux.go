package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// Network is an isolated network for one cluster. Each node runs in its own network namespace,
// which is linked to a router in a further namespace. Nothing is visible from outside these
// namespaces.
//
// The router can silently drop the packets from one node to another, as a broken link does. Clients
// run in the router's namespace, so they always reach every node.
type Network struct {
	RouterLab *Lab // runs commands and sends requests from the router's namespace

	router string
	// the routing rules that Heal must delete
	dropRules []string
}

const (
	// namespacePrefix is followed by the id of the test process, so that a later run can find the
	// namespaces that a killed run has left behind.
	namespacePrefix = "cartwheel-e2e-"

	// NamespacePeerPort is the peer port of every node, since each node has its own address.
	NamespacePeerPort = "8099"
	namespaceHTTPPort = "8098"
)

// NodeAddr returns the IP address of node i in its namespace. The router is the only other host in
// the node's /30 subnet.
func NodeAddr(i int) string { return fmt.Sprintf("10.77.%d.2", i+1) }

// routerAddr returns the router's IP address in the subnet of node i.
func routerAddr(i int) string { return fmt.Sprintf("10.77.%d.1", i+1) }

// NewNetwork creates the namespaces for the given number of nodes, and removes them at the end of
// the test. It first removes the namespaces and processes that killed test runs have left behind.
// It skips the test if namespaces cannot be created, for example without root privileges.
func NewNetwork(tb testing.TB, l *Lab, nodes int) *Network {
	tb.Helper()
	if os.Getuid() != 0 {
		tb.Skip("only root can create network namespaces")
	}
	if _, err := exec.LookPath("ip"); err != nil {
		tb.Skip("this test needs the program ip")
	}
	if err := removeStaleNamespaces(); err != nil {
		tb.Fatal(err)
	}
	name := fmt.Sprintf("%s%d-%04x", namespacePrefix, os.Getpid(), rand.IntN(1<<16))
	w := &Network{router: name + "-router"}
	tb.Cleanup(func() {
		if err := removeNamespaces(func(n string) bool { return strings.HasPrefix(n, name) }); err != nil {
			tb.Error(err)
		}
	})
	if err := runIP("", "netns add "+w.router); err != nil {
		tb.Skipf("cannot create a network namespace: %v", err)
	}
	forward := exec.Command("ip", "netns", "exec", w.router, "sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward")
	if out, err := forward.CombinedOutput(); err != nil {
		tb.Fatalf("enable forwarding on the router: %v: %s", err, out)
	}
	for i := range nodes {
		if err := w.addNodeNamespace(i); err != nil {
			tb.Fatal(err)
		}
	}
	w.RouterLab = &Lab{Root: l.Root, Binary: l.Binary, dir: l.dir, ports: l.ports, HTTP: w.NewClient(), Dial: w.dial, namespace: w.router}
	tb.Cleanup(w.RouterLab.HTTP.CloseIdleConnections)
	return w
}

// Namespace returns the name of the network namespace of node i.
func (w *Network) Namespace(i int) string {
	return strings.TrimSuffix(w.router, "router") + "n" + strconv.Itoa(i+1)
}

// addNodeNamespace creates the namespace of node i and links it to the router.
func (w *Network) addNodeNamespace(i int) error {
	node, link := w.Namespace(i), fmt.Sprintf("v%d", i+1)
	if err := runIP("", "netns add "+node); err != nil {
		return err
	}
	err := runIP(w.router,
		fmt.Sprintf("link add %s type veth peer name eth0 netns %s", link, node),
		fmt.Sprintf("addr add %s/30 dev %s", routerAddr(i), link),
		fmt.Sprintf("link set %s up", link))
	if err != nil {
		return err
	}
	return runIP(node, "link set lo up",
		fmt.Sprintf("addr add %s/30 dev eth0", NodeAddr(i)),
		"link set eth0 up",
		"route add default via "+routerAddr(i))
}

// runIP runs commands of ip(8) in a network namespace, and stops at the first failure. An empty
// name selects the test's namespace.
func runIP(namespace string, commands ...string) error {
	args := []string{"-batch", "-"}
	if namespace != "" {
		args = append([]string{"-netns", namespace}, args...)
	}
	cmd := exec.Command("ip", args...)
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("ip %s %q: %w: %s", namespace, commands, err, out)
	}
	return nil
}

// StartCluster starts a new cluster in the first n namespaces. It waits until every node is ready
// and sees all members as up.
func (w *Network) StartCluster(tb testing.TB, n int) []*Node {
	tb.Helper()
	dir := tb.TempDir()
	nodes := make([]*Node, n)
	for i := range nodes {
		nodes[i] = w.NewNode(i, dir, "--expect", strconv.Itoa(n), "--join", net.JoinHostPort(NodeAddr(0), NamespacePeerPort))
	}
	Restart(tb, nodes, nodes...)
	return nodes
}

// NewNode returns a node that will run in namespace i and store its data below dir. It does not
// start the node.
func (w *Network) NewNode(i int, dir string, flags ...string) *Node {
	n := &Node{Name: "n" + strconv.Itoa(i+1), Lab: w.RouterLab, namespace: w.Namespace(i)}
	n.Dir = filepath.Join(dir, n.Name)
	n.HTTP, n.Peer = net.JoinHostPort(NodeAddr(i), namespaceHTTPPort), net.JoinHostPort(NodeAddr(i), NamespacePeerPort)
	n.Args = append([]string{"serve", "--insecure", "--name", n.Name, "--data", n.Dir, "--http", n.HTTP, "--peer", n.Peer}, flags...)
	return n
}

// NewClient returns an HTTP client that connects from the router's namespace and has its own
// connection pool.
func (w *Network) NewClient() *http.Client {
	return &http.Client{Timeout: ShortTimeout, Transport: &http.Transport{DisableCompression: true, DialContext: w.dial}}
}

// NewClientAt is like NewClient, but connects from namespace i, so DropTraffic applies to the client.
func (w *Network) NewClientAt(i int) *http.Client {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		return dialFrom(ctx, w.Namespace(i), network, addr)
	}
	return &http.Client{Timeout: ShortTimeout, Transport: &http.Transport{DisableCompression: true, DialContext: dial}}
}

// dial connects from the router's namespace.
func (w *Network) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return dialFrom(ctx, w.router, network, addr)
}

// dialFrom connects from a namespace. A socket stays in the namespace in which it was
// created, so any thread can use the connection afterwards.
func dialFrom(ctx context.Context, namespace, network, addr string) (conn net.Conn, err error) {
	done := make(chan struct{})
	go runOnDisposableThread(func() { // The goroutine exits after the dial, which ctx bounds.
		defer close(done)
		if err = enterNamespace(namespace); err == nil {
			var d net.Dialer
			conn, err = d.DialContext(ctx, network, addr)
		}
	})
	<-done
	return conn, err
}

// runOnDisposableThread runs f on an OS thread that exits together with its goroutine, so f may
// leave the thread in another namespace. It never uses the main thread, because that thread cannot
// exit, and because its namespace is reported as the namespace of the whole process.
func runOnDisposableThread(f func()) {
	runtime.LockOSThread()
	if unix.Gettid() != os.Getpid() {
		f()
		return // The thread stays locked, so the runtime discards it.
	}
	done := make(chan struct{})
	go func() { // This goroutine gets another thread, because the main thread is locked.
		defer close(done)
		runOnDisposableThread(f)
	}()
	<-done
	runtime.UnlockOSThread()
}

// enterNamespace moves the calling thread into a network namespace.
func enterNamespace(namespace string) error {
	f, err := os.Open(filepath.Join("/run/netns", namespace))
	if err != nil {
		return fmt.Errorf("open the namespace: %w", err)
	}
	defer f.Close()
	if err := unix.Setns(int(f.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter %s: %w", namespace, err)
	}
	return nil
}

// DropTraffic drops all packets that the nodes in from send to the nodes in to, until Heal is
// called. Nodes are given by index. As on a broken link, connections stay open and neither side is
// notified.
func (w *Network) DropTraffic(from, to []int) error {
	var rules []string
	for _, a := range from {
		for _, b := range to {
			rules = append(rules, fmt.Sprintf("from %s to %s blackhole", NodeAddr(a), NodeAddr(b)))
		}
	}
	return w.changeRules("add", rules)
}

// Partition drops the traffic between two groups of nodes in both directions.
func (w *Network) Partition(one, other []int) error {
	if err := w.DropTraffic(one, other); err != nil {
		return err
	}
	return w.DropTraffic(other, one)
}

// Heal restores all traffic between the nodes.
func (w *Network) Heal() error { return w.changeRules("del", slices.Clone(w.dropRules)) }

// changeRules adds or deletes routing rules on the router, and updates dropRules. The verb is "add"
// or "del". With "del", rules must be all of dropRules.
func (w *Network) changeRules(verb string, rules []string) error {
	if len(rules) == 0 {
		return nil
	}
	commands := make([]string, len(rules))
	for i, r := range rules {
		commands[i] = "rule " + verb + " " + r
	}
	if err := runIP(w.router, commands...); err != nil {
		return err
	}
	if verb == "add" {
		w.dropRules = append(w.dropRules, rules...)
	} else {
		w.dropRules = nil
	}
	return nil
}

// removeStaleNamespaces removes the namespaces of test processes that no longer exist.
func removeStaleNamespaces() error {
	return removeNamespaces(func(name string) bool {
		owner, _, _ := strings.Cut(strings.TrimPrefix(name, namespacePrefix), "-")
		pid, err := strconv.Atoi(owner)
		return err == nil && syscall.Kill(pid, 0) == syscall.ESRCH
	})
}

// removeNamespaces removes the namespaces that have namespacePrefix and satisfy match. It first
// kills the processes inside them, which only a test can have started.
func removeNamespaces(match func(name string) bool) error {
	entries, err := os.ReadDir("/run/netns")
	if os.IsNotExist(err) {
		return nil // The directory does not exist until the first namespace is created.
	}
	if err != nil {
		return fmt.Errorf("list the network namespaces: %w", err)
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), namespacePrefix) || !match(e.Name()) {
			continue
		}
		out, err := exec.Command("ip", "netns", "pids", e.Name()).Output()
		if err != nil {
			return fmt.Errorf("list the processes in %s: %w", e.Name(), err)
		}
		for field := range strings.FieldsSeq(string(out)) {
			if pid, err := strconv.Atoi(field); err == nil {
				_ = syscall.Kill(pid, syscall.SIGKILL) // The process may already have exited.
			}
		}
		if err := runIP("", "netns del "+e.Name()); err != nil {
			return err
		}
	}
	return nil
}
