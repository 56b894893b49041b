package bench

import (
	"context"
	"fmt"
	"strings"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/tools/bench/result"
	"cartwheel/internal/tools/chaos/control"
)

// Faults returns the kinds of fault that a run can inject.
func Faults() []string { return []string{"kill", "pause", "cut", "partition"} }

// SplitsNetwork reports whether a kind of fault is a network partition.
func SplitsNetwork(kind string) bool { return kind == "cut" || kind == "partition" }

// fault is a kind of fault, applied to the nodes of one cluster.
type fault struct {
	kind       string
	nodes      []string // that are killed, paused, or separated from the others
	begin, end []control.Step
	reachable  []control.Node // that still serve clients
}

// planFault chooses the nodes of a fault: the last one, or for "partition" the largest minority. The choice is the same
// for every configuration, so that the results can be compared.
func planFault(kind string, cluster control.State) fault {
	all := cluster.Nodes
	hit := 1
	if kind == "partition" {
		hit = max((len(all)-1)/2, 1)
	}
	var names []string
	for _, n := range all {
		names = append(names, n.Name)
	}
	others := names[:len(all)-hit]
	f := fault{kind: kind, nodes: names[len(others):], reachable: all[:len(others)]}
	switch kind {
	case "kill":
		f.begin, f.end = control.NodeSteps("kill", f.nodes...), control.NodeSteps("start", f.nodes...)
	case "pause":
		f.begin, f.end = control.NodeSteps("pause", f.nodes...), control.NodeSteps("resume", f.nodes...)
	default:
		f.begin, f.end, f.reachable = control.PartitionSteps(f.nodes, others), control.HealSteps(), all
	}
	return f
}

// faults injects the faults of a run.
type faults struct {
	control *control.Client
	cluster control.State // before the run
	planned []fault
	// awaitRecovery blocks until the cluster has recovered from a fault, or until its context ends. It may be nil.
	awaitRecovery func(context.Context)
}

// newFaults asks the chaos control for its nodes, which must all be running and connected. The caller closes the result.
func newFaults(ctx context.Context, url string, kinds []string) (*faults, error) {
	to, err := control.New(url)
	if err != nil {
		return nil, fmt.Errorf("bench: %w", err)
	}
	state, err := to.State(ctx)
	for _, n := range state.Nodes {
		if n.State != control.Running && err == nil {
			err = fmt.Errorf("%s is %s; start or resume it before you run the benchmark", n.Name, n.State)
		}
	}
	switch {
	case err != nil:
	case len(state.Cuts) > 0:
		err = fmt.Errorf("the network is partitioned (blocked links: %d); run \"cartwheel chaos heal\" before the benchmark", len(state.Cuts))
	case len(state.Nodes) < 2 && len(kinds) > 0:
		err = fmt.Errorf("faults need at least two nodes, and the cluster has %d", len(state.Nodes))
	}
	if err != nil {
		to.Close()
		return nil, fmt.Errorf("bench: cannot benchmark the cluster with the chaos controller at %s: %w", url, err)
	}
	f := &faults{control: to, cluster: state}
	for _, kind := range kinds {
		f.planned = append(f.planned, planFault(kind, state))
	}
	return f, nil
}

func (f *faults) close() { f.control.Close() }

// faultLength returns how long each of so many faults lasts. The measured time has equal parts, and every second part has
// a fault.
func faultLength(measured time.Duration, faults int) time.Duration {
	return measured / time.Duration(2*faults+1)
}

// drive injects the faults of one configuration, whose measured time begins now. It calls show with the fault that is in
// force, or with "" for none. While the i-th fault is in force it calls observe, and the fault lasts until observe has
// returned. It undoes all faults before it returns, also if ctx ends; the end of ctx is not an error.
func (f *faults) drive(
	ctx context.Context, length time.Duration, show func(string), observe func(i int) *result.Availability,
) (events []result.Event, err error) {
	began := time.Now()
	now := func() float64 { return min(time.Since(began), length).Seconds() }
	defer show("")
	part := faultLength(length, len(f.planned))
	for i, fault := range f.planned {
		from := began.Add(part * time.Duration(2*i+1))
		if i > 0 && f.awaitRecovery != nil {
			// Otherwise the probes would blame this fault for the previous one, such as for a node that is still starting.
			f.awaitRecovery(ctx)
		}
		if timeutil.Sleep(ctx, time.Until(from)) != nil {
			return events, nil
		}
		events = append(events, result.Event{Name: fault.kind, Nodes: fault.nodes, Begin: now()})
		show(fault.kind + " " + strings.Join(fault.nodes, ", "))
		err := f.send(ctx, fault.begin)
		if err == nil {
			events[i].Availability = observe(i)
			err = timeutil.Sleep(ctx, time.Until(from.Add(part)))
		}
		if err == nil {
			err = f.send(ctx, fault.end)
		}
		if err != nil {
			err = f.undo(ctx, err)
		}
		events[i].End = now()
		if err != nil || ctx.Err() != nil {
			return events, err
		}
		show("")
	}
	return events, nil
}

// undo restores the cluster after err, even if ctx has ended. It returns the error to report.
func (f *faults) undo(ctx context.Context, err error) error {
	if failed := f.control.RestoreDetached(ctx); failed != nil {
		return fmt.Errorf("bench: undo the faults: %w", failed)
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func (f *faults) send(ctx context.Context, steps []control.Step) error {
	if applied, err := f.control.Apply(ctx, steps); err != nil {
		return fmt.Errorf("bench: inject a fault: %s: %w", steps[applied].Operation, err)
	}
	return nil
}

// describe adds the simulated network delays to a result.
func (f *faults) describe(c *result.Cluster) {
	c.Latency = f.cluster.Latency
	for _, l := range f.cluster.Links {
		c.Links = append(c.Links, result.Link{From: l.From, To: l.To, RoundTrip: l.RoundTripMS * 1000})
	}
}

// addresses returns the HTTP addresses of the nodes that serve clients during the fault.
func (f fault) addresses() []string {
	list := make([]string, len(f.reachable))
	for i, n := range f.reachable {
		list[i] = n.HTTP
	}
	return list
}
