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

	"cartwheel/internal/testkit/sizebench"
	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/workload"
	"cartwheel/internal/tools/devcluster"
)

// These are the names of the operations.
const (
	put       = "put"
	getQuorum = "get-quorum" // the most consistent read that the store offers

	putV1          = "put-v1"          // a put that reads first, which is compared with etcd's put
	putUncompacted = "put-uncompacted" // with --more-data, etcd's put while its history is not compacted

	putBatch = "put-batch" // put for many keys in one round trip
	getBatch = "get-batch" // getQuorum for many keys in one round trip

	// The following operations are linearizable in every system that has them.
	compareAndSet   = "cas"    // a write on the version of the client's previous write
	create          = "create" // a write of a new key, on the condition that it has no value
	getLinearizable = "get-linearizable"
	putOneKey       = "put-one-key" // all clients overwrite the same key
)

// op is an operation of a system at one consistency level.
type op struct {
	name      string // one of the names above; operations with the same name are compared
	label     string // the system's own name for the operation
	guarantee string // what a successful response guarantees
}

// These are the names of the systems.
const (
	cartwheelName   = "cartwheel-go"
	etcdName        = "etcd-shared"
	redisName       = "redis"
	noAdmissionName = "cartwheel-no-admission" // only with --overload
	baselineName    = "baseline"               // runs the binary of --baseline
)

// system is one store to compare.
type system struct {
	name          string
	setting       string // a short description of the non-default settings
	program       string // the server binary
	debianPackage string // the package that provides program; empty for Cartwheel
	version       string // as reported by program
	isCartwheel   bool
	ops           []op
	// raisedValueLimit is the size of the values that the servers must accept, or 0 if their default limit is enough.
	raisedValueLimit int
	// start launches the servers, waits until they are ready, and sets c.configureLoad.
	start func(ctx context.Context, c *cluster) error
}

// allSystems returns the systems that can be measured.
func allSystems() []*system { return []*system{cartwheelSystem(), etcdSystem(), redisSystem()} }

// cluster is a running system.
type cluster struct {
	*system
	dir            string
	commands       []string // the servers' command lines, with DIR in place of dir
	servers        []*server
	hasSlowDisks   bool                                                      // each server starts with a slowDisk
	configureLoad  func(l *load.Config, op string)                           // directs a load to these servers
	putMany        func(ctx context.Context, values map[string][]byte) error // nil if the system has no bulk load
	compactHistory func(ctx context.Context) error                           // nil if the system compacts its data by itself
	lockedFiles    sizebench.LockedFiles
	// connectRegisters returns the i-th client for linearizable keys. It is nil if the system has none.
	connectRegisters func(i int) registers
	// connectBatcher returns the i-th client for batches.
	connectBatcher func(i int) batcher
	versions       []uint64 // of the linearizable keys; nil until they are written
	createdKeys    atomic.Int64
	closers        []func() error
	storedKeys     int                   // with --more-data
	isLimited      bool                  // each server has a memory limit
	firstErr       atomic.Pointer[error] // the first failed operation since takeFirstError
}

const (
	requestTimeout = 10 * time.Second
	// stopTimeout is how long a server may take to shut down before it is killed.
	stopTimeout = 15 * time.Second
	// readyTimeout is how long a system may take to become ready. A restarted etcd reads all its data first.
	readyTimeout = 5 * time.Minute
	pollInterval = 50 * time.Millisecond
)

// startCluster starts the system's servers with their data in dir, and waits until they are ready.
// The caller must close the returned cluster, even after an error.
func (s *system) startCluster(ctx context.Context, dir string) (*cluster, error) {
	c := &cluster{system: s, dir: dir}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return c, err
	}
	return c, s.start(ctx, c)
}

// wrapOperation adapts a function that performs one request to the load generator's interface. The
// wrapper records the first error for takeFirstError.
func (c *cluster) wrapOperation(do func(ctx context.Context, key string, value []byte) error) load.Operate {
	return func(ctx context.Context, op workload.Op) error {
		return c.recordError(ctx, do(ctx, load.KeyName(op.Key), op.Value))
	}
}

// recordError returns err, and keeps it for takeFirstError unless the end of the trial has caused it.
func (c *cluster) recordError(ctx context.Context, err error) error {
	if err != nil && ctx.Err() == nil {
		c.firstErr.CompareAndSwap(nil, &err)
	}
	return err
}

// takeFirstError returns and clears the message of the first error that recordError has kept,
// or returns "" if there is none.
func (c *cluster) takeFirstError() string {
	if err := c.firstErr.Swap(nil); err != nil {
		return (*err).Error()
	}
	return ""
}

// forEachServer calls do for each server, and joins the errors.
func (c *cluster) forEachServer(do func(*server) error) (err error) {
	for _, s := range c.servers {
		err = errors.Join(err, do(s))
	}
	return err
}

// sumOverServers adds up a counter of the servers' processes.
func (c *cluster) sumOverServers(counter func(pid int) float64) (sum float64) {
	for _, p := range c.servers {
		sum += counter(p.Pid())
	}
	return sum
}

// serverCPUSeconds returns the CPU time that the servers have used so far, or 0 if it is unknown.
func (c *cluster) serverCPUSeconds() float64 { return c.sumOverServers(cpuSeconds) }

// cpuSeconds returns the CPU time of a process and its exited children. The children count because Redis forks to write
// its files.
func cpuSeconds(pid int) float64 {
	const perSecond = 100 // USER_HZ on every architecture that Go has for Linux
	return sumProcFields(pid, "stat", ")", 11, 15) / perSecond
}

// pagesRead returns how many pages of 4 KiB a process has read from the disk. Major page faults would overstate the reads,
// because they include the first write to each page of Badger's log.
func pagesRead(pid int) float64 { return sumProcFields(pid, "io", "read_bytes:", 0, 1) / 4096 }

// sumProcFields adds up the fields in [first, end) that follow the last label in a process's file below /proc, or returns 0
// on a system without that file. An earlier label may be part of the program's name.
func sumProcFields(pid int, file, label string, first, end int) (sum float64) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	parts := strings.Split(string(text), label)
	if fields := strings.Fields(parts[len(parts)-1]); len(fields) >= end {
		for _, field := range fields[first:end] {
			n, _ := strconv.ParseFloat(field, 64)
			sum += n
		}
	}
	return sum
}

// checkServersRunning returns an error if a server has exited. The error includes the end of the
// server's output.
func (c *cluster) checkServersRunning() error {
	for _, p := range c.servers {
		if !p.Running() {
			text, _ := os.ReadFile(p.log) // the exit is reported even if the log cannot be read
			return fmt.Errorf("%s exited: %s; the end of its output:\n%s", p.log, p.ExitStatus(), bytes.TrimSpace(text[max(0, len(text)-1500):]))
		}
	}
	return nil
}

// close closes the clients and stops the servers.
func (c *cluster) close() error {
	var all []error
	for _, closeClient := range c.closers {
		all = append(all, closeClient())
	}
	for _, p := range c.servers {
		if p.stop(stopTimeout); p.cgroup != "" {
			all = append(all, os.Remove(p.cgroup))
		}
	}
	return errors.Join(append(all, c.lockedFiles.Unlock())...)
}

// discard kills the servers, which is quicker than a graceful stop, closes the clients, and removes the data.
func (c *cluster) discard() error {
	for _, s := range c.servers {
		s.Kill()
	}
	return errors.Join(c.close(), os.RemoveAll(c.dir))
}

// server is one process of a system.
type server struct {
	*devcluster.Process
	log    string // the path of the file with the server's output
	args   []string
	disk   *slowDisk // nil unless the cluster has slow disks
	env    []string  // NAME=value pairs that are added to the environment
	cgroup string    // the directory of the server's own memory cgroup, or ""
}

// startServer starts c.program with args, sends its output to name.log in c.dir, and adds the
// process to c.servers. It does not wait until the server is ready. The server has its own process
// group, so that Ctrl-C reaches only this program, which then stops the servers gracefully.
func (c *cluster) startServer(name string, args ...string) error {
	s := &server{log: filepath.Join(c.dir, name+".log"), args: args}
	var err error
	if c.hasSlowDisks {
		s.disk, err = startWithSlowDisk(func() error { return c.startProcess(s) })
	} else {
		err = c.startProcess(s)
	}
	if err != nil {
		return err
	}
	if s.disk != nil {
		c.closers = append(c.closers, s.disk.close)
	}
	c.servers = append(c.servers, s)
	c.commands = append(c.commands, strings.ReplaceAll(c.program+" "+strings.Join(args, " "), c.dir, "DIR"))
	return nil
}

// startProcess starts the process of a server that is new or has exited.
func (c *cluster) startProcess(s *server) error {
	out, err := os.OpenFile(s.log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o666)
	if err != nil {
		return err
	}
	cmd := exec.Command(c.program, s.args...)
	if s.cgroup != "" { // The shell execs the server, so that the cgroup is charged for all its memory.
		cmd = exec.Command("sh", append([]string{"-c", `echo $$ > "$0/cgroup.procs" && exec "$@"`, s.cgroup}, cmd.Args...)...)
	}
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = c.dir, out, out, &syscall.SysProcAttr{Setpgid: true}
	// The servers must not inherit settings from the environment.
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, "CARTWHEEL_") && !strings.HasPrefix(v, "ETCD_") {
			cmd.Env = append(cmd.Env, v)
		}
	}
	cmd.Env = append(cmd.Env, s.env...)
	p, err := devcluster.Start(cmd, out)
	if err != nil {
		return err
	}
	s.Process = p
	return nil
}

// stop asks the process to shut down, kills it if it is still running after the timeout, and
// returns once it has exited.
func (s *server) stop(timeout time.Duration) {
	if s.RequestStop(); !s.ExitsWithin(timeout) {
		s.Kill()
	}
}

// retryUntilSuccess calls attempt repeatedly until it returns nil. It gives up with an error if a
// server exits, if ctx is canceled, or after readyTimeout.
func (c *cluster) retryUntilSuccess(ctx context.Context, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for {
		err := attempt(ctx)
		if err == nil {
			return nil
		}
		if exitErr := c.checkServersRunning(); exitErr != nil {
			return exitErr
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for the servers, at most %v: %w, %w", readyTimeout, context.Cause(ctx), err)
		case <-time.After(pollInterval):
		}
	}
}

// freePorts returns n loopback addresses whose ports are currently unused.
func freePorts(n int) (addresses []string, err error) {
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, fmt.Errorf("find a free port: %w", err)
		}
		defer l.Close() // keep all listeners open until the end, so that the ports differ
		addresses = append(addresses, l.Addr().String())
	}
	return addresses, nil
}
