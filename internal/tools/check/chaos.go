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

// fault is one thing that goes wrong for a while.
type fault struct {
	name       string
	nodes      []string       // concerned
	begin, end []control.Step // what makes it, and what undoes it
	lasts      time.Duration  // between the two
	costly     bool           // it takes a durable copy: none other may follow before all copies are back
}

// faultKind makes faults of one kind among at least two nodes.
type faultKind struct {
	weight int // how often it comes, relative to the others
	make   func(rng *rand.Rand, nodes []string) fault
}

// faultKinds are the faults that a schedule draws from.
var faultKinds = [...]faultKind{
	{3, func(rng *rand.Rand, nodes []string) fault { return oneNode("kill", "kill", "start", some(rng, nodes)) }},
	{1, func(_ *rand.Rand, nodes []string) fault { return everyNode("kill all", "kill", "start", nodes) }},
	{1, func(rng *rand.Rand, nodes []string) fault { return oneNode("stop", "stop", "start", some(rng, nodes)) }},
	{1, func(rng *rand.Rand, nodes []string) fault { return oneNode("restart", "restart", "", some(rng, nodes)) }},
	{3, func(rng *rand.Rand, nodes []string) fault {
		return oneNode("pause", "pause", "resume", some(rng, nodes))
	}},
	{2, func(rng *rand.Rand, nodes []string) fault { return link("cut", rng, nodes, false) }},
	{2, func(rng *rand.Rand, nodes []string) fault { return link("cut one way", rng, nodes, true) }},
	{3, split},
}

// wiped kills a node and loses its objects.
func wiped(rng *rand.Rand, nodes []string) fault {
	one := some(rng, nodes)
	return fault{name: "wipe", nodes: []string{one}, begin: append(control.NodeSteps("kill", one), control.NodeSteps("wipe", one)...),
		end: control.NodeSteps("start", one), costly: true}
}

// kinds are the faults of a run: with wipe also lost disks, which come often, as they are what it is for.
func kinds(wipe bool) []faultKind {
	if !wipe {
		return faultKinds[:]
	}
	return append(faultKinds[:len(faultKinds):len(faultKinds)], faultKind{6, wiped})
}

func some(rng *rand.Rand, nodes []string) string { return nodes[rng.IntN(len(nodes))] }

func oneNode(name, begin, end, who string) fault { return everyNode(name, begin, end, []string{who}) }

func everyNode(name, begin, end string, who []string) fault {
	f := fault{name: name, nodes: who, begin: control.NodeSteps(begin, who...)}
	if end != "" {
		f.end = control.NodeSteps(end, who...)
	}
	return f
}

// link cuts the link between two nodes.
func link(name string, rng *rand.Rand, nodes []string, oneway bool) fault {
	order := rng.Perm(len(nodes))
	from, to := nodes[order[0]], nodes[order[1]]
	cut := control.Step{Operation: "cut", Request: control.Request{From: from, To: to, OneWay: oneway}}
	return fault{name: name, nodes: []string{from, to}, begin: []control.Step{cut}, end: control.HealSteps()}
}

// split cuts the cluster in two: one node or several from all others. Where several are together,
// they acknowledge also what others own.
func split(rng *rand.Rand, nodes []string) fault {
	var shuffled []string
	for _, i := range rng.Perm(len(nodes)) {
		shuffled = append(shuffled, nodes[i])
	}
	small := 1 + rng.IntN(len(nodes)/2)
	minority, majority := shuffled[:small], shuffled[small:]
	return fault{name: "split", nodes: minority, begin: control.PartitionSteps(minority, majority), end: control.HealSteps()}
}

// Times of a schedule.
const (
	minFault, maxFault = time.Second, 8 * time.Second
	minCalm, maxCalm   = time.Second, 4 * time.Second // before each fault
)

func between(rng *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(rng.Int64N(int64(high-low)))
}

// draw returns the next fault of a schedule.
func draw(rng *rand.Rand, nodes []string, kinds []faultKind) fault {
	total := 0
	for _, k := range kinds {
		total += k.weight
	}
	n := rng.IntN(total)
	for _, k := range kinds {
		if n -= k.weight; n < 0 {
			f := k.make(rng, nodes)
			f.lasts = between(rng, minFault, maxFault)
			return f
		}
	}
	panic("check: the weights of the faults changed while a random fault was being chosen") // not reached
}

// chaos carries out a schedule.
type chaos struct {
	run     *Run
	control *control.Client
	rng     *rand.Rand
	nodes   []string
	kinds   []faultKind
	seq     int
}

// chaosClient stands for the schedule in a history.
const chaosClient = -2

// chaosStream tells the schedule's random numbers from those of the clients.
const chaosStream = 1 << 32

// newChaos finds out which nodes there are.
func newChaos(ctx context.Context, r *Run) (*chaos, error) {
	to, err := control.New(r.cfg.Chaos)
	if err != nil {
		return nil, fmt.Errorf("check: %w", err)
	}
	c := &chaos{run: r, control: to, rng: rand.New(rand.NewPCG(r.cfg.Seed, chaosStream)), kinds: kinds(r.cfg.Wipe)}
	state, err := to.State(ctx)
	if err != nil {
		to.Close()
		return nil, fmt.Errorf("check: query the chaos controller: %w", err)
	}
	for _, n := range state.Nodes {
		c.nodes = append(c.nodes, n.Name)
	}
	slices.Sort(c.nodes)
	if len(c.nodes) < 2 {
		to.Close()
		return nil, fmt.Errorf("check: fault injection needs at least two nodes, but the chaos controller at %s manages %d", r.cfg.Chaos, len(c.nodes))
	}
	return c, nil
}

// drive makes faults until the time, one after the other, then undoes everything, also when ctx
// has ended before.
func (c *chaos) drive(ctx context.Context, until time.Time) (err error) {
	defer c.control.Close()
	defer func() { err = errors.Join(err, c.undo(ctx)) }()
	for {
		left := time.Until(until)
		if left <= 0 || timeutil.Sleep(ctx, min(between(c.rng, minCalm, maxCalm), left)) != nil {
			return nil // if ctx has ended, its owner knows why
		}
		if left = time.Until(until); left <= 0 {
			return nil
		}
		f := draw(c.rng, c.nodes, c.kinds)
		f.lasts = min(f.lasts, left)
		if err := c.inflict(ctx, f); err != nil {
			return err
		}
		if f.costly {
			c.awaitWhole(ctx, until)
		}
	}
}

// inflict makes one fault, waits, undoes it, and writes it down.
func (c *chaos) inflict(ctx context.Context, f fault) error {
	c.seq++
	op := &Op{Type: typeFault, Client: chaosClient, Seq: c.seq, Fault: f.name, Nodes: f.nodes, Start: c.run.now()}
	c.run.setProgress(func(p *Progress) { p.Fault = f.name + " " + strings.Join(f.nodes, " ") })
	defer c.run.setProgress(func(p *Progress) { p.Fault = "" })
	_, err := c.control.Apply(ctx, f.begin)
	if err == nil && timeutil.Sleep(ctx, f.lasts) == nil {
		_, err = c.control.Apply(ctx, f.end)
	}
	op.End = c.run.now()
	if err != nil {
		op.Error = firstLine(err)
	}
	c.run.history.add(op)
	if ctx.Err() != nil {
		return nil // its owner knows why
	}
	return err
}

// awaitWhole waits until every node says that it has nothing left to repair, or the load is over.
func (c *chaos) awaitWhole(ctx context.Context, until time.Time) {
	for time.Now().Before(until) && ctx.Err() == nil && !c.whole(ctx) {
		if timeutil.Sleep(ctx, 200*time.Millisecond) != nil {
			return
		}
	}
}

// whole asks every node whether it has anything left to repair. One that does not answer has.
func (c *chaos) whole(ctx context.Context) bool {
	for _, node := range c.run.clients {
		v, err := node.Cluster(ctx)
		if err != nil || !v.Ready || v.Repair.HintsPending > 0 || len(v.Repair.Dirty)+len(v.Repair.Unsure) > 0 {
			return false
		}
	}
	return true
}

// undo restores all nodes and links, even if ctx is canceled.
func (c *chaos) undo(ctx context.Context) error {
	if err := c.control.RestoreDetached(ctx); err != nil {
		return fmt.Errorf("check: undo the faults: %w", err)
	}
	return nil
}
