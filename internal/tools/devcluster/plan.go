package devcluster

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"

	"cartwheel/internal/tools/chaos/control"
)

// step is one action on a node's process or data.
type step string

const (
	stepKill   step = "kill"   // send SIGKILL and wait for the exit
	stepStop   step = "stop"   // send SIGTERM and wait for the exit
	stepWipe   step = "wipe"   // delete the node's objects
	stepStart  step = "start"  // start a new process
	stepPause  step = "pause"  // SIGSTOP
	stepResume step = "resume" // SIGCONT
)

// plan describes the effect of an operation: first the steps on one node, and then the changes to
// the network.
type plan struct {
	node        string
	steps       []step
	cuts        []control.Cut // all cuts after the operation
	latency     *latency      // the new latency settings; nil if they do not change
	nodesToSync []string      // nodes that are sent their new cuts and delays
}

// requestError rejects a request with an HTTP status.
type requestError struct {
	status int
	text   string
}

func (r *requestError) Error() string { return r.text }

// rejectf returns a *requestError with the given HTTP status and a formatted message.
func rejectf(status int, format string, args ...any) error {
	return &requestError{status, fmt.Sprintf(format, args...)}
}

// planOperation returns the plan for an operation in the given state of the cluster, or a
// *requestError. It has no side effects.
func planOperation(current control.State, operation string, r control.Request) (plan, error) {
	wrongFields := rejectf(http.StatusBadRequest, `invalid fields for /chaos/%s; use {"node"} for an operation on a node, {"from", "to", "oneway"} `+
		`for cut, and {"keep_delays"} or no fields for heal`, operation)
	switch operation {
	case "kill", "stop", "wipe", "start", "restart", "pause", "resume":
		if r != (control.Request{Node: r.Node}) {
			return plan{}, wrongFields
		}
		return planNodeOperation(current, operation, r.Node)
	case "cut":
		if r != (control.Request{From: r.From, To: r.To, OneWay: r.OneWay}) {
			return plan{}, wrongFields
		}
		return planCut(current, r)
	case "heal":
		if r != (control.Request{KeepDelays: r.KeepDelays}) {
			return plan{}, wrongFields
		}
		p := plan{cuts: []control.Cut{}, nodesToSync: current.NodeNames()}
		if !r.KeepDelays {
			p.latency = &latency{preset: current.Latency}
		}
		return p, nil
	case "delay":
		return planDelay(current, r)
	case "slow":
		return planSlow(current, r)
	case "latency":
		return planPreset(current, r)
	}
	return plan{}, rejectf(http.StatusNotFound, "unknown operation %q", operation)
}

// planNodeOperation plans an operation such as "kill" or "pause" on the named node. A node that the
// operation starts or resumes is also sent the current cuts and delays.
func planNodeOperation(current control.State, operation, name string) (plan, error) {
	n, err := findNode(current, name)
	if err != nil {
		return plan{}, err
	}
	steps, err := stepsFor(operation, n)
	if err != nil {
		return plan{}, err
	}
	p := plan{node: name, steps: steps, cuts: current.Cuts}
	if last := steps[len(steps)-1]; last == stepStart || last == stepResume {
		p.nodesToSync = []string{name} // the node missed the changes while it was paused or dead
	}
	return p, nil
}

// stepsFor returns the steps of an operation on node n, or an error if the node's state does not
// allow the operation.
func stepsFor(operation string, n control.Node) ([]step, error) {
	conflict := func(format string, args ...any) ([]step, error) {
		return nil, rejectf(http.StatusConflict, "%s "+format, append([]any{n.Name}, args...)...)
	}
	dead, paused := n.State == control.Dead, n.State == control.Paused
	switch {
	case operation == "restart" && dead:
		return []step{stepStart}, nil
	case (operation == "kill" || operation == "stop") && dead:
		return conflict("is already down")
	case (operation == "stop" || operation == "restart") && paused:
		return conflict("is paused and cannot shut down gracefully; resume it first, or kill it")
	case operation == "restart":
		return []step{stepStop, stepStart}, nil
	case operation == "start" && paused:
		return conflict(`is paused (process %d); use "cartwheel chaos resume %s" to unfreeze it`, n.PID, n.Name)
	case operation == "start" && !dead:
		return conflict("is already running as process %d", n.PID)
	case operation == "wipe" && !dead:
		return conflict("is %s; kill or stop it first", n.State)
	case (operation == "pause" || operation == "resume") && dead:
		return conflict(`is down; use "cartwheel chaos start %s" to start it`, n.Name)
	case operation == "pause" && paused:
		return conflict("is already paused")
	case operation == "resume" && !paused:
		return conflict("is running and is not paused")
	}
	return []step{step(operation)}, nil
}

// planCut plans a cut of the links between two nodes or zones, in both directions unless r.OneWay is set.
// Existing cuts remain.
func planCut(current control.State, r control.Request) (plan, error) {
	from, to, err := findLinkEnds(current, r)
	if err != nil {
		return plan{}, err
	}
	p := plan{cuts: slices.Concat(current.Cuts, linksBetween(from, to)), nodesToSync: from}
	if !r.OneWay {
		p.cuts = append(p.cuts, linksBetween(to, from)...)
		p.nodesToSync = slices.Concat(from, to)
	}
	order := current.NodeNames()
	slices.SortFunc(p.cuts, func(a, b control.Cut) int {
		return cmp.Or(slices.Index(order, a.From)-slices.Index(order, b.From), slices.Index(order, a.To)-slices.Index(order, b.To))
	})
	p.cuts = slices.Compact(p.cuts)
	return p, nil
}

// linksBetween returns the link from each sender to each receiver.
func linksBetween(senders, receivers []string) (links []control.Cut) {
	for _, from := range senders {
		for _, to := range receivers {
			links = append(links, control.Cut{From: from, To: to})
		}
	}
	return links
}

func findNode(current control.State, name string) (control.Node, error) {
	if name == "" {
		return control.Node{}, rejectf(http.StatusBadRequest, "the node name is missing")
	}
	i := slices.IndexFunc(current.Nodes, func(n control.Node) bool { return n.Name == name })
	if i < 0 {
		return control.Node{}, rejectf(http.StatusNotFound, "unknown node %q; the nodes are %s to %s", name,
			current.Nodes[0].Name, current.Nodes[len(current.Nodes)-1].Name)
	}
	return current.Nodes[i], nil
}

// blockedPeers returns the addresses of the peers to which the named node's link is cut.
func blockedPeers(s control.State, from string) []string {
	peers := []string{}
	for _, to := range s.Nodes {
		if slices.Contains(s.Cuts, control.Cut{From: from, To: to.Name}) {
			peers = append(peers, to.Peer)
		}
	}
	return peers
}

// formatOperation formats an operation as the arguments of "cartwheel chaos".
func formatOperation(operation string, r control.Request) string {
	text := operation
	for _, argument := range []string{r.Node, r.From, r.To, r.Delay, r.Latency} {
		if argument != "" {
			text += " " + argument
		}
	}
	switch {
	case r.OneWay:
		text += " --one-way"
	case r.Jitter != "":
		text += " --jitter " + r.Jitter
	case r.KeepDelays:
		text += " --keep-delays"
	}
	return text
}
