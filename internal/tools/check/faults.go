package check

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/tools/chaos/control"
)

// fault is one temporary failure that the chaos controller injects and then undoes.
type fault struct {
	name         string
	nodes        []string       // the affected nodes
	inject, undo []control.Step // the steps that inject the fault, and those that undo it
	duration     time.Duration  // time between the injection and the undo
	// destroysReplica is set if the fault destroys durable data. No other fault may follow until
	// all replicas are repaired.
	destroysReplica bool
}

// faultKind generates random faults of one kind. The cluster must have at least two nodes.
type faultKind struct {
	weight   int // frequency relative to the other kinds
	generate func(rng *rand.Rand, nodes []string) fault
}

// faultKinds lists the kinds of faults that every run can inject.
var faultKinds = [...]faultKind{
	{3, func(rng *rand.Rand, nodes []string) fault {
		return nodeFault("kill", "kill", "start", randomNode(rng, nodes))
	}},
	{1, func(_ *rand.Rand, nodes []string) fault { return nodeFault("kill all", "kill", "start", nodes...) }},
	{1, func(rng *rand.Rand, nodes []string) fault {
		return nodeFault("stop", "stop", "start", randomNode(rng, nodes))
	}},
	{1, func(rng *rand.Rand, nodes []string) fault {
		return nodeFault("restart", "restart", "", randomNode(rng, nodes))
	}},
	{3, func(rng *rand.Rand, nodes []string) fault {
		return nodeFault("pause", "pause", "resume", randomNode(rng, nodes))
	}},
	{2, func(rng *rand.Rand, nodes []string) fault { return linkFault("cut", rng, nodes, false) }},
	{2, func(rng *rand.Rand, nodes []string) fault { return linkFault("cut one way", rng, nodes, true) }},
	{3, partitionFault},
}

// wipeFault returns a fault that kills a random node and deletes its objects, like a lost disk.
func wipeFault(rng *rand.Rand, nodes []string) fault {
	node := randomNode(rng, nodes)
	return fault{name: "wipe", nodes: []string{node}, inject: append(control.NodeSteps("kill", node), control.NodeSteps("wipe", node)...),
		undo: control.NodeSteps("start", node), destroysReplica: true}
}

// enabledFaultKinds returns the kinds of faults for a run. If wipe is set, they include lost disks,
// with a high weight because such a run exists to test them.
func enabledFaultKinds(wipe bool) []faultKind {
	if !wipe {
		return faultKinds[:]
	}
	return append(faultKinds[:len(faultKinds):len(faultKinds)], faultKind{6, wipeFault})
}

func randomNode(rng *rand.Rand, nodes []string) string { return nodes[rng.IntN(len(nodes))] }

// nodeFault returns a fault that applies the operation inject to each of the nodes, and later the
// operation undo. An empty undo means that the nodes recover by themselves.
func nodeFault(name, inject, undo string, nodes ...string) fault {
	f := fault{name: name, nodes: nodes, inject: control.NodeSteps(inject, nodes...)}
	if undo != "" {
		f.undo = control.NodeSteps(undo, nodes...)
	}
	return f
}

// linkFault returns a fault that cuts the link between two random nodes, in only one direction if
// oneway is set.
func linkFault(name string, rng *rand.Rand, nodes []string, oneway bool) fault {
	order := rng.Perm(len(nodes))
	from, to := nodes[order[0]], nodes[order[1]]
	cut := control.Step{Operation: "cut", Request: control.Request{From: from, To: to, OneWay: oneway}}
	return fault{name: name, nodes: []string{from, to}, inject: []control.Step{cut}, undo: control.HealSteps()}
}

// partitionFault returns a fault that splits the cluster into two random groups. If the smaller
// group has several nodes, it can reach a sloppy quorum and acknowledge writes for keys that the
// other group owns.
func partitionFault(rng *rand.Rand, nodes []string) fault {
	var shuffled []string
	for _, i := range rng.Perm(len(nodes)) {
		shuffled = append(shuffled, nodes[i])
	}
	small := 1 + rng.IntN(len(nodes)/2)
	minority, majority := shuffled[:small], shuffled[small:]
	return fault{name: "split", nodes: minority, inject: control.PartitionSteps(minority, majority), undo: control.HealSteps()}
}

// These are the ranges of the random durations in a fault schedule.
const (
	minFault, maxFault       = time.Second, 8 * time.Second
	minFaultGap, maxFaultGap = time.Second, 4 * time.Second // pause before each fault
)

func randomDuration(rng *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(rng.Int64N(int64(high-low)))
}

// randomFault picks a kind of fault by weight, and returns a fault of that kind with a random
// duration.
func randomFault(rng *rand.Rand, nodes []string, kinds []faultKind) fault {
	total := 0
	for _, k := range kinds {
		total += k.weight
	}
	n := rng.IntN(total)
	for _, k := range kinds {
		if n -= k.weight; n < 0 {
			f := k.generate(rng, nodes)
			f.duration = randomDuration(rng, minFault, maxFault)
			return f
		}
	}
	panic("check: the weights of the faults changed while a random fault was being chosen") // unreachable
}

// faultInjector injects a seeded random sequence of faults through the chaos controller of
// "cartwheel dev --chaos".
type faultInjector struct {
	run     *Run
	control *control.Client
	rng     *rand.Rand
	nodes   []string
	kinds   []faultKind
	seq     int
}

// chaosClient is the client number under which the history records faults.
const chaosClient = -2

// chaosStream selects the random stream of the fault schedule. It differs from the stream of every
// client, which is the client's number.
const chaosStream = 1 << 32

// newFaultInjector connects to the chaos controller and fetches the names of the nodes. It fails if
// there are fewer than two nodes.
func newFaultInjector(ctx context.Context, r *Run) (*faultInjector, error) {
	controller, err := control.New(r.cfg.Chaos)
	if err != nil {
		return nil, fmt.Errorf("check: %w", err)
	}
	c := &faultInjector{run: r, control: controller, rng: rand.New(rand.NewPCG(r.cfg.Seed, chaosStream)), kinds: enabledFaultKinds(r.cfg.Wipe)}
	state, err := controller.State(ctx)
	if err != nil {
		controller.Close()
		return nil, fmt.Errorf("check: query the chaos controller: %w", err)
	}
	c.nodes = state.NodeNames()
	slices.Sort(c.nodes)
	if len(c.nodes) < 2 {
		controller.Close()
		return nil, fmt.Errorf("check: fault injection needs at least two nodes, but the chaos controller at %s manages %d", r.cfg.Chaos, len(c.nodes))
	}
	return c, nil
}

// injectUntil injects one random fault after another until the deadline. After a fault that
// destroys a replica, it waits for the repair. Before it returns, it undoes all faults, even if ctx
// is canceled, and closes the controller's client.
func (c *faultInjector) injectUntil(ctx context.Context, until time.Time) (err error) {
	defer c.control.Close()
	defer func() { err = errors.Join(err, c.undoAll(ctx)) }()
	for {
		left := time.Until(until)
		if left <= 0 || timeutil.Sleep(ctx, min(randomDuration(c.rng, minFaultGap, maxFaultGap), left)) != nil {
			return nil // the caller reports a cancellation
		}
		if left = time.Until(until); left <= 0 {
			return nil
		}
		f := randomFault(c.rng, c.nodes, c.kinds)
		f.duration = min(f.duration, left)
		if err := c.injectFault(ctx, f); err != nil {
			return err
		}
		if f.destroysReplica {
			c.awaitRepair(ctx, until)
		}
	}
}

// injectFault injects f, waits for its duration, undoes it, and records it in the history. After an
// error or a cancellation, the fault may still be active, and the caller must undo it. Cancellation
// is not an error.
func (c *faultInjector) injectFault(ctx context.Context, f fault) error {
	c.seq++
	op := &Op{Type: typeFault, Client: chaosClient, Seq: c.seq, Fault: f.name, Nodes: f.nodes, Start: c.run.elapsedMicros()}
	c.run.updateProgress(func(p *Progress) { p.Fault = f.name + " " + strings.Join(f.nodes, " ") })
	defer c.run.updateProgress(func(p *Progress) { p.Fault = "" })
	_, err := c.control.Apply(ctx, f.inject)
	if err == nil && timeutil.Sleep(ctx, f.duration) == nil {
		_, err = c.control.Apply(ctx, f.undo)
	}
	op.End = c.run.elapsedMicros()
	if err != nil {
		op.Error = firstLine(err)
	}
	c.run.history.add(op)
	if ctx.Err() != nil {
		return nil // the caller reports the cancellation
	}
	return err
}

// awaitRepair waits until no node has anything left to repair, or until the deadline.
func (c *faultInjector) awaitRepair(ctx context.Context, until time.Time) {
	for time.Now().Before(until) && ctx.Err() == nil && !c.isRepaired(ctx) {
		if timeutil.Sleep(ctx, 200*time.Millisecond) != nil {
			return
		}
	}
}

// isRepaired reports whether every endpoint is ready and has no pending hints and no partitions
// that need repair or are recovering. It returns false if an endpoint does not respond.
func (c *faultInjector) isRepaired(ctx context.Context) bool {
	for _, node := range c.run.clients {
		v, err := node.Cluster(ctx)
		if err != nil || !v.Ready || v.Repair.HintsPending > 0 || len(v.Repair.Dirty)+len(v.Repair.Unsure) > 0 {
			return false
		}
	}
	return true
}

// undoAll restores all nodes and links, even if ctx is canceled.
func (c *faultInjector) undoAll(ctx context.Context) error {
	if err := c.control.Restore(ctx); err != nil {
		return fmt.Errorf("check: undo the faults: %w", err)
	}
	return nil
}
