package bench

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/tools/bench/result"
	"cartwheel/internal/tools/chaos/control"
)

// Faults returns the kinds of fault that a run can inject.
func Faults() []string { return []string{"kill", "pause", "cut", "partition"} }

// parseFault splits a fault such as "kill:2" into its kind and its number of nodes, which is 1 by default.
func parseFault(text string) (kind string, count int, err error) {
	kind, number, hasCount := strings.Cut(text, ":")
	switch {
	case !slices.Contains(Faults(), kind):
		return "", 0, fmt.Errorf("unknown fault %q; the faults are %s", text, strings.Join(Faults(), ", "))
	case !hasCount:
		return kind, 1, nil
	case SplitsNetwork(kind):
		return "", 0, fmt.Errorf("--during %.60q: only kill and pause accept a number of nodes", text)
	}

	count, err = strconv.Atoi(number)
	if err != nil || count < 1 {
		return "", 0, fmt.Errorf("--during %.60q: use a positive number of nodes, as in %s:2", text, kind)
	}
	return kind, count, nil
}

// checkFaultsFit returns an error if a fault is invalid, or would leave no node running.
func checkFaultsFit(faults []string, nodes int) error {
	for _, text := range faults {
		_, count, err := parseFault(text)
		if err != nil {
			return err
		}
		if count >= nodes {
			return fmt.Errorf("--during %s would leave no node running, because the cluster has only %d", text, nodes)
		}
	}
	return nil
}

// SplitsNetwork reports whether a kind of fault is a network partition.
func SplitsNetwork(kind string) bool { return kind == "cut" || kind == "partition" }

// fault is the plan for injecting one kind of fault into a specific cluster.
type fault struct {
	kind                   string
	nodes                  []string // the nodes that are killed, paused or partitioned away
	injectSteps, undoSteps []control.Step
	reachable              []string // the HTTP addresses of the nodes that still accept client requests
	majority               []string // those on the majority side of a network partition, if it has one
}

// stoppedAmong returns the indices of the named nodes that the fault kills or pauses.
func (f fault) stoppedAmong(names []string) (indices []int) {
	for i, name := range names {
		if !SplitsNetwork(f.kind) && slices.Contains(f.nodes, name) {
			indices = append(indices, i)
		}
	}
	return indices
}

// affectedNodes returns the nodes that a kind of fault affects. Those are the last count nodes, except that "partition" affects
// the last zone, or the largest possible minority of a cluster without zones. The choice is the same for every
// configuration, so that the results are comparable.
func affectedNodes(kind string, count int, cluster control.State) []string {
	if kind == "partition" {
		if zones := cluster.Zones(); len(zones) > 1 {
			return cluster.NodesIn(zones[len(zones)-1])
		}
		count = max((len(cluster.Nodes)-1)/2, 1)
	}
	return cluster.NodeNames()[len(cluster.Nodes)-count:]
}

// planFault returns the steps that inject and undo a fault such as "kill:2".
func planFault(text string, cluster control.State) fault {
	kind, count, _ := parseFault(text) // checkFaultsFit has validated the text.
	f := fault{kind: kind, nodes: affectedNodes(kind, count, cluster)}
	leavesMajority := SplitsNetwork(kind) && 2*len(f.nodes) < len(cluster.Nodes)
	var others []string
	for _, n := range cluster.Nodes {
		affected := slices.Contains(f.nodes, n.Name)
		if !affected {
			others = append(others, n.Name)
		}
		if !affected && leavesMajority {
			f.majority = append(f.majority, n.HTTP)
		}
		if !affected || SplitsNetwork(kind) {
			f.reachable = append(f.reachable, n.HTTP)
		}
	}
	switch kind {
	case "kill":
		f.injectSteps, f.undoSteps = control.NodeSteps("kill", f.nodes...), control.NodeSteps("start", f.nodes...)
	case "pause":
		f.injectSteps, f.undoSteps = control.NodeSteps("pause", f.nodes...), control.NodeSteps("resume", f.nodes...)
	default:
		f.injectSteps, f.undoSteps = control.PartitionSteps(f.nodes, others), control.HealSteps()
	}
	return f
}

// faultInjector injects the faults of a run through the chaos controller.
type faultInjector struct {
	control *control.Client
	cluster control.State // the state before the run
	planned []fault
	// beforeFault is called when a fault is due, and may delay the fault. It may be nil.
	beforeFault func(fault)
	// awaitRecovery blocks until the cluster has recovered from a fault, or until its context is
	// canceled. It may be nil.
	awaitRecovery func(context.Context)
}

// newFaultInjector reads the cluster's state from the chaos controller at url, and plans one fault
// of each given kind. It fails unless all nodes are running and connected. The caller closes the
// injector.
func newFaultInjector(ctx context.Context, url string, dial dialFunc, kinds []string) (*faultInjector, error) {
	controller, err := control.NewWithDial(url, dial)
	if err != nil {
		return nil, fmt.Errorf("bench: %w", err)
	}
	state, err := controller.State(ctx)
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
	default:
		err = checkFaultsFit(kinds, len(state.Nodes))
	}
	if err != nil {
		controller.Close()
		return nil, fmt.Errorf("bench: cannot benchmark the cluster with the chaos controller at %s: %w", url, err)
	}
	f := &faultInjector{control: controller, cluster: state}
	for _, kind := range kinds {
		f.planned = append(f.planned, planFault(kind, state))
	}
	return f, nil
}

func (f *faultInjector) close() { f.control.Close() }

// faultLength returns how long each fault lasts if the given number of faults must fit into the
// measured time. That time is divided into equal parts, and every second part has a fault.
func faultLength(measured time.Duration, faults int) time.Duration {
	return measured / time.Duration(2*faults+1)
}

// injectAll injects the planned faults one after the other, spread over a measurement of the given
// length that starts now, and returns an event for each. It calls show with a description of the
// active fault, or with "" when no fault is active. During the i-th fault it calls observe(i), and
// the fault lasts at least until observe returns. After each fault it calls f.awaitRecovery.
//
// injectAll undoes all faults before it returns, even if ctx is canceled. Cancellation is not an
// error.
func (f *faultInjector) injectAll(
	ctx context.Context, length time.Duration, show func(string), observe func(i int) *result.Availability,
) (events []result.Event, err error) {
	start := time.Now()
	now := func() float64 { return min(time.Since(start), length).Seconds() }
	defer show("")
	part := faultLength(length, len(f.planned))
	for i, fault := range f.planned {
		from := start.Add(part * time.Duration(2*i+1))
		if timeutil.Sleep(ctx, time.Until(from)) != nil {
			return events, nil
		}
		if f.beforeFault != nil {
			f.beforeFault(fault)
		}
		events = append(events, result.Event{Name: fault.kind, Nodes: fault.nodes, Begin: now()})
		show(fault.kind + " " + strings.Join(fault.nodes, ", "))
		err := f.applySteps(ctx, fault.injectSteps)
		if err == nil {
			events[i].Availability = observe(i)
			err = timeutil.Sleep(ctx, time.Until(from.Add(part)))
		}
		if err == nil {
			err = f.applySteps(ctx, fault.undoSteps)
		}
		if err != nil {
			err = f.restoreCluster(ctx, err)
		}
		events[i].End = now()
		if err != nil || ctx.Err() != nil {
			return events, err
		}
		show("")
		if f.awaitRecovery != nil {
			// Otherwise the probes would blame the next fault for effects of this fault, such as a node
			// that is still starting.
			f.awaitRecovery(ctx)
		}
	}
	return events, nil
}

// restoreCluster undoes all faults after err has interrupted the injection, even if ctx is
// canceled. It returns the error to report: the failure to restore the cluster if there was one,
// nil after a cancellation, and otherwise err.
func (f *faultInjector) restoreCluster(ctx context.Context, err error) error {
	if restoreErr := f.control.Restore(ctx); restoreErr != nil {
		return fmt.Errorf("bench: undo the faults: %w", restoreErr)
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// applySteps sends the steps to the chaos controller in order. The error names the step that
// failed.
func (f *faultInjector) applySteps(ctx context.Context, steps []control.Step) error {
	if applied, err := f.control.Apply(ctx, steps); err != nil {
		return fmt.Errorf("bench: inject a fault: %s: %w", steps[applied].Operation, err)
	}
	return nil
}

// describeDelays copies the latency preset and the simulated round-trip times into c.
func (f *faultInjector) describeDelays(c *result.Cluster) {
	c.Latency = f.cluster.Latency
	for _, l := range f.cluster.Links {
		c.Links = append(c.Links, result.Link{From: l.From, To: l.To, RoundTrip: l.RoundTripMS * 1000})
	}
}
