package sizebench

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/testdisk"
	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/workload"
)

// The saved data directories have the keys k0, k1 and so on in this bucket.
const savedBucket = "surge"

// pollInterval is long enough to leave the CPU to the nodes.
const pollInterval = 250 * time.Millisecond

// savedCluster is a cluster that runs on copies of saved data directories. It has no test disks if
// the setting DISK is "local".
type savedCluster struct {
	cloudCluster
	valueBytes int
}

// copySavedCluster returns three stopped nodes, each of which has all keys.
func copySavedCluster(b *testing.B) *savedCluster {
	c := &savedCluster{valueBytes: setting(b, "VALUE_BYTES", 1000)}
	c.dataset = keysTimes(b, 1)
	c.binary = labFor(b, "BINARY")

	for range 3 {
		c.nodes = append(c.nodes, c.newNode(b, len(c.nodes), c.newDataDir(b)))
	}

	saved := c.saveDataDirs(b)
	for i, n := range c.nodes {
		runTool(b, "cp", "-a", filepath.Join(saved, n.Name), n.Dir)

		// The saved ring has the addresses of an earlier run.
		next := c.nodes[(i+1)%len(c.nodes)]
		n.Args = append(n.Args, "--join", next.Peer)
	}
	return c
}

func (c *savedCluster) newNode(b *testing.B, index int, dir string) *e2e.Node {
	name := fmt.Sprint("n", index+1)
	return c.binary.NewNode(b, name, dir, "--drain=0s", fmt.Sprintf("--memory=%dMiB", c.memoryMiB))
}

// newDataDir returns a path that does not exist yet, on the kind of disk that DISK selects.
func (c *savedCluster) newDataDir(b *testing.B) string {
	switch os.Getenv("CARTWHEEL_BENCH_DISK") {
	case "local":
		return filepath.Join(b.TempDir(), "data")
	case "standard", "":
		disk := testdisk.New(b, testdisk.Config{})
		c.disks = append(c.disks, disk)
		return filepath.Join(disk.Dir, "data")
	}

	b.Fatal(`CARTWHEEL_BENCH_DISK must be "standard" or "local"`)
	return ""
}

// saveDataDirs returns a directory with the data directories n1, n2 and n3. Unless an earlier
// benchmark has done so, it loads the keys into one node, and lets the other nodes join.
func (c *savedCluster) saveDataDirs(b *testing.B) string {
	parent := cmp.Or(os.Getenv("CARTWHEEL_BENCH_DATA"), lab.TempDir())
	saved := filepath.Join(parent, fmt.Sprintf("3-nodes-%d-keys-%d-bytes", c.keys, c.valueBytes))
	if _, err := os.Stat(saved); err == nil {
		return saved
	}

	unfinished := saved + ".unfinished"
	check(b, os.RemoveAll(unfinished))
	check(b, os.MkdirAll(unfinished, 0o755))

	var nodes []*e2e.Node
	for i, planned := range c.nodes {
		n := c.newNode(b, i, filepath.Join(unfinished, planned.Name))
		nodes = append(nodes, n)

		if i == 0 {
			e2e.Restart(b, nodes, n)
			c.loadKeys(b, n)
		} else {
			n.Start(b, "--join", nodes[0].Peer)
		}
	}

	awaitVerdict(b, nodes)
	stop(b, nodes...)
	check(b, os.Rename(unfinished, saved))
	return saved
}

// loadKeys stores JSON documents of about valueBytes, which hold random hexadecimal digits.
func (c *savedCluster) loadKeys(b *testing.B, n *e2e.Node) {
	rows, input, err := os.Pipe()
	check(b, err)
	defer input.Close()

	args := []string{"load", savedBucket, "-", "--key", "id", "--columns", "--endpoint", "http://" + n.HTTP}
	loader := c.binary.Start(b, e2e.Command{Args: args, Stdin: rows, Stdout: io.Discard})
	check(b, rows.Close())

	// Unlike the results of valueOf, these values do not overlap, so a table cannot compress them.
	random := rand.NewChaCha8([32]byte{})
	value := make([]byte, max(c.valueBytes-len(`{"v":""}`), 0)/2)
	buffered := bufio.NewWriter(input)
	for i := range c.keys {
		_, _ = random.Read(value) // This never fails.
		fmt.Fprintf(buffered, "{\"id\":%q,\"v\":\"%x\"}\n", savedKey(int64(i)), value)
	}
	check(b, buffered.Flush())
	check(b, input.Close())

	if loader.Wait(b, e2e.LongTimeout) != 0 {
		b.Fatal("the bulk load has failed")
	}
}

func savedKey(i int64) string { return "k" + strconv.FormatInt(i, 10) }

func runTool(b *testing.B, name string, args ...string) {
	output, err := exec.CommandContext(b.Context(), name, args...).CombinedOutput()
	if err != nil {
		b.Fatalf("run %s %q: %v: %s", name, args, err, output)
	}
}

// emptyPageCache needs stopped nodes, and leaves the disks unlimited.
func (c *savedCluster) emptyPageCache(b *testing.B) {
	c.setSpeed(b, testdisk.Unlimited)
	evict(b, c.nodes...)
	for _, disk := range c.disks {
		disk.Remount(b)
	}
}

// timeFileCopy returns the seconds that a durable copy of n1's cold store takes to n3's disk. The
// nodes must be stopped.
func (c *savedCluster) timeFileCopy(b *testing.B) float64 {
	target := c.nodes[2].Dir + "-copy"
	c.emptyPageCache(b)
	c.setSpeed(b, testdisk.Standard)

	start := time.Now()
	runTool(b, "cp", "-R", "--reflink=never", storeDir(c.nodes[0]), target)
	runTool(b, "sync", "-f", target)
	seconds := time.Since(start).Seconds()

	check(b, os.RemoveAll(target))
	return seconds
}

// start starts the nodes with an empty page cache, and limits the disks once the cluster is healthy.
func (c *savedCluster) start(b *testing.B) {
	c.emptyPageCache(b)
	e2e.Restart(b, c.nodes, c.nodes...)
	awaitVerdict(b, c.nodes)
	c.setSpeed(b, testdisk.Standard)

	report("each node has %d keys in %.0f MB; n1 listens on %s, and n3 on %s",
		c.keys, storedBytes(b, c.nodes[0])/1e6, c.nodes[0].HTTP, c.nodes[2].HTTP)
}

func storedBytes(b *testing.B, n *e2e.Node) float64 {
	return n.Metric(b, "cartwheel_storage_table_bytes") + n.Metric(b, "cartwheel_storage_blob_bytes")
}

// checkVerdict returns an error unless every node calls the cluster healthy, as "cartwheel status"
// would. Unlike awaitHealthy, it also waits for the cleanup of misplaced records.
func checkVerdict(b *testing.B, nodes []*e2e.Node) error {
	// The last node is the one that recovers, so the other nodes are rarely disturbed.
	for _, n := range slices.Backward(nodes) {
		if !n.Running() {
			b.Fatalf("%s has exited", n.Name)
		}
		if err := n.CheckReady(); err != nil {
			return err
		}

		view := n.ClusterView(b)
		hasAllMembers := view.Settled && e2e.CountAlive(view.Members) == len(nodes)
		if !hasAllMembers || view.Verdict.State != "well" {
			return fmt.Errorf("%s reports: %s", n.Name, view.Verdict.Text)
		}
	}
	return nil
}

func awaitVerdict(b *testing.B, nodes []*e2e.Node) {
	e2e.Eventually(b, hangTimeout, "the cluster is healthy", func() error { return checkVerdict(b, nodes) })
}

// recovery is the time that a cluster took to become healthy, or the time until the limit expired.
type recovery struct {
	seconds    float64
	isComplete bool
}

func (r recovery) String() string {
	if !r.isComplete {
		return fmt.Sprintf("not healthy yet after %.1f s", r.seconds)
	}
	return fmt.Sprintf("healthy after %.1f s", r.seconds)
}

// watchRecovery calls observe with the elapsed seconds at each poll, until the cluster is healthy or
// LIMIT_SECONDS have passed. Without that setting, a cluster that does not recover is a failure.
func (c *savedCluster) watchRecovery(b *testing.B, observe func(seconds float64)) recovery {
	hasLimit := os.Getenv("CARTWHEEL_BENCH_LIMIT_SECONDS") != ""
	limit := setting(b, "LIMIT_SECONDS", int(hangTimeout.Seconds()))

	for start := time.Now(); ; time.Sleep(pollInterval) { // The nodes announce no progress.
		err := checkVerdict(b, c.nodes)
		seconds := time.Since(start).Seconds()
		observe(seconds)

		if err == nil {
			return recovery{seconds, true}
		}
		if seconds < float64(limit) {
			continue
		}
		if !hasLimit {
			check(b, err)
		}
		return recovery{seconds, false}
	}
}

// clientLoad returns a trial of GETs and PUTs at n1 and n2. A rate of 0 selects a closed loop.
func (c *savedCluster) clientLoad(b *testing.B, rate float64) load.Config {
	cfg := uniformLoad(b, c.nodes[:2], halfWrites, c.keys, rate)
	cfg.Bucket = savedBucket
	cfg.Sizes = workload.Sizes{Min: c.valueBytes, Max: c.valueBytes}
	cfg.WarmUp = period(b)

	// The load's own clients would use other key names.
	cfg.Connect = func(ctx context.Context, i int) (load.Operate, error) {
		client := cfg.Client(i)
		operate := func(ctx context.Context, op workload.Op) error {
			if op.Kind == workload.Put {
				return client.Put(ctx, savedKey(op.Key), op.Value, nil)
			}
			_, _, err := client.Get(ctx, savedKey(op.Key))
			return err
		}
		return operate, client.Connect(ctx)
	}
	return cfg
}

// clients is the load that runs during a recovery.
type clients struct {
	name string
	rate float64 // in requests per second, or 0 for a closed loop
}

var (
	noClients         = clients{name: "idle"}
	lightClients      = clients{name: "light", rate: 300}
	saturatingClients = clients{name: "saturated"}
)

// startClients returns when the clients have warmed up. The function succeeded counts their
// successful requests since then, and finish stops the clients and reports their results.
func (c *savedCluster) startClients(b *testing.B, kind clients) (succeeded func() float64, finish func()) {
	if kind == noClients {
		return func() float64 { return 0 }, func() {}
	}

	cfg := c.clientLoad(b, kind.rate)
	cfg.For = 24 * time.Hour // The load ends with the recovery.
	run := load.New(cfg)
	awaitLoad := startLoad(b, run)

	e2e.Eventually(b, cfg.WarmUp+e2e.ShortTimeout, "the clients have warmed up", func() error {
		if phase := run.Snapshot().Phase; phase != "measuring" {
			return fmt.Errorf("their phase is %q", phase)
		}
		return nil
	})

	succeeded = func() float64 { return float64(run.Snapshot().Ops) }
	finish = func() {
		run.Stop()
		report("clients: %v", awaitLoad())
	}
	return succeeded, finish
}
