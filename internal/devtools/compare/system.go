package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/workload"
	"cartwheel/internal/tools/devcluster"
)

// Names of operations. Systems that have no different kinds of reads have no getOne.
const (
	put       = "put"
	getQuorum = "get-quorum" // as fresh as the store can
	getOne    = "get-one"    // from one server's copy
)

// op is one operation of a system at one setting.
type op struct {
	name     string // put and so on: the same name is compared
	label    string // as the system's users call it
	promises string // what an acknowledgement or an answer means
}

// system is one store to compare.
type system struct {
	name    string
	setting string // what is not a default, in a few words
	program string // its server
	debian  string // the package that has it; empty if it is built here
	source  string // the Go package of such a program
	version string // as its program says
	tail    bool   // it also gets the tail phase
	grows   bool   // it is also measured with more keys
	ops     []op
	start   func(ctx context.Context, c *cluster) error // starts the servers, waits until they serve, and sets connect
}

func systems() []*system {
	return []*system{
		cartwheel("cartwheel", nodes{durability: "fsync", memory: sharedMemory}),
		cartwheel("cartwheel-512m", nodes{durability: "fsync", memory: "512MiB"}),
		cartwheel("cartwheel-go", nodes{durability: "fsync", memory: sharedMemory, goClient: true}),
		cartwheel("cartwheel-os", nodes{durability: "os", memory: sharedMemory}),
		etcd("etcd", false), etcd("etcd-shared", true), redisSystem(), baselineSystem(),
	}
}

// cluster is a running system.
type cluster struct {
	*system
	dir      string
	commands []string // of the servers; DIR: their directory
	servers  []*server
	connect  func(l *load.Config, op string)                           // sets how an operation reaches the servers
	putMany  func(ctx context.Context, values map[string][]byte) error // nil: there is no bulk load
	closers  []func() error
	stored   int                   // keys
	rates    map[string][]float64  // of the closed loops so far, by operation
	first    atomic.Pointer[error] // of an operation
}

const (
	answerWithin = 10 * time.Second
	// stopWithin is how long a server may take to end in order before it is killed.
	stopWithin = 15 * time.Second
	// readyWithin is how long a system may take until it serves. Redis alone waits five
	// seconds before it copies to its replicas.
	readyWithin = 60 * time.Second
	pollEvery   = 50 * time.Millisecond
)

// begin starts the system's servers with their files in dir, and returns when they serve. Also after an error what
// it returns is to be closed.
func (s *system) begin(ctx context.Context, dir string) (*cluster, error) {
	c := &cluster{system: s, dir: dir, rates: map[string][]float64{}}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return c, err
	}
	return c, s.start(ctx, c)
}

// note makes one client's operation of a function, and keeps the first error.
func (c *cluster) note(do func(ctx context.Context, key string, value []byte) error) load.Operate {
	return func(ctx context.Context, op workload.Op) error {
		err := do(ctx, load.KeyName(op.Key), op.Value)
		if err != nil && ctx.Err() == nil {
			c.first.CompareAndSwap(nil, &err)
		}
		return err
	}
}

func (c *cluster) trouble() string {
	if err := c.first.Swap(nil); err != nil {
		return (*err).Error()
	}
	return ""
}

// cpu is the processor time in seconds that the servers have used so far; 0: not known.
func (c *cluster) cpu() (sum float64) {
	for _, p := range c.servers {
		sum += cpuSeconds(p.Pid())
	}
	return sum
}

// cpuSeconds is the processor time of a process and of its ended children (Redis forks to write its files); 0 where
// there is no /proc.
func cpuSeconds(pid int) (sum float64) {
	line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	// The second field is the program's name in parentheses, which may hold spaces and parentheses itself.
	fields := bytes.Fields(line[bytes.LastIndexByte(line, ')')+1:])
	if len(fields) < 15 {
		return 0
	}
	const perSecond = 100 // USER_HZ on every architecture that Go has for Linux
	for _, ticks := range fields[11:15] {
		n, _ := strconv.ParseFloat(string(ticks), 64)
		sum += n / perSecond
	}
	return sum
}

// died returns an error if a server has ended by itself.
func (c *cluster) died() error {
	for _, p := range c.servers {
		if !p.Running() {
			text, _ := os.ReadFile(p.log) // without it the error is still one
			return fmt.Errorf("%s exited: %s; the end of its output:\n%s", p.log, p.Ended(), bytes.TrimSpace(text[max(0, len(text)-1500):]))
		}
	}
	return nil
}

// close ends clients and servers.
func (c *cluster) close() error {
	var all []error
	for _, end := range c.closers {
		all = append(all, end())
	}
	for _, p := range c.servers {
		p.stop(stopWithin)
	}
	return errors.Join(all...)
}

// server is one process of a system.
type server struct {
	*devcluster.Process
	log string // file with its output
}

// launch starts a server in a process group of its own, so that Ctrl-C reaches only this program, which stops the
// servers in order.
func (c *cluster) launch(name string, args ...string) error {
	log := filepath.Join(c.dir, name+".log")
	out, err := os.Create(log)
	if err != nil {
		return err
	}
	cmd := exec.Command(c.program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = c.dir, out, out, &syscall.SysProcAttr{Setpgid: true}
	for _, v := range os.Environ() { // without the settings that servers would take from it
		if !strings.HasPrefix(v, "CARTWHEEL_") && !strings.HasPrefix(v, "ETCD_") {
			cmd.Env = append(cmd.Env, v)
		}
	}
	p, err := devcluster.Start(cmd, out)
	if err != nil {
		return err
	}
	c.servers = append(c.servers, &server{p, log})
	c.commands = append(c.commands, strings.ReplaceAll(strings.Join(cmd.Args, " "), c.dir, "DIR"))
	return nil
}

// stop ends the process, in order if that takes no longer than within, and returns when it
// is gone.
func (s *server) stop(within time.Duration) {
	if s.AskToStop(); !s.EndsWithin(within) {
		s.Kill()
	}
}

// await polls until ready returns nil. It gives up when a process has ended, ctx ends, or
// after readyWithin, with the last reason.
func (c *cluster) await(ctx context.Context, ready func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, readyWithin)
	defer cancel()
	for {
		err := ready(ctx)
		if err == nil {
			return nil
		}
		if died := c.died(); died != nil {
			return died
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for the servers, at most %v: %w, %w", readyWithin, context.Cause(ctx), err)
		case <-time.After(pollEvery):
		}
	}
}

// freePorts returns n loopback addresses that nobody listens on at this moment.
func freePorts(n int) (addresses []string, err error) {
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, fmt.Errorf("find a free port: %w", err)
		}
		defer l.Close() // only at the end, so that all are different
		addresses = append(addresses, l.Addr().String())
	}
	return addresses, nil
}
