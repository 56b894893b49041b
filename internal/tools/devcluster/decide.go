package devcluster

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"

	"cartwheel/internal/tools/chaos/control"
)

// step is one thing that is done to a node's process or its data.
type step string

const (
	kill   step = "kill"   // SIGKILL, until it is gone
	stop   step = "stop"   // SIGTERM, until it is gone
	wipe   step = "wipe"   // its objects
	start  step = "start"  // a new process
	pause  step = "pause"  // SIGSTOP
	resume step = "resume" // SIGCONT
)

// plan is what an operation does: the steps with one node, then the cuts.
type plan struct {
	node    string
	steps   []step
	cuts    []control.Cut // all that there are afterwards
	latency *latency      // the new latency settings; nil if they do not change
	renew   []string      // nodes that are sent their new cuts and delays
}

// refusal is an operation that is not carried out, with its HTTP status.
type refusal struct {
	status int
	text   string
}

func (r *refusal) Error() string { return r.text }

func refuse(status int, format string, args ...any) error {
	return &refusal{status, fmt.Sprintf(format, args...)}
}

// decide says what an operation does to a cluster in this state, or refuses it.
func decide(now control.State, operation string, r control.Request) (plan, error) {
	wrongFields := refuse(http.StatusBadRequest, `invalid fields for /chaos/%s; use {"node"} for an operation on a node, {"from", "to", "oneway"} `+
		`for cut, and {"keep_delays"} or no fields for heal`, operation)
	switch operation {
	case "kill", "stop", "wipe", "start", "restart", "pause", "resume":
		if r != (control.Request{Node: r.Node}) {
			return plan{}, wrongFields
		}
		return decideNode(now, operation, r.Node)
	case "cut":
		if r != (control.Request{From: r.From, To: r.To, OneWay: r.OneWay}) {
			return plan{}, wrongFields
		}
		return decideCut(now, r)
	case "heal":
		if r != (control.Request{KeepDelays: r.KeepDelays}) {
			return plan{}, wrongFields
		}
		p := plan{cuts: []control.Cut{}, renew: names(now)}
		if !r.KeepDelays {
			p.latency = &latency{preset: now.Latency}
		}
		return p, nil
	case "delay":
		return decideDelay(now, r)
	case "slow":
		return decideSlow(now, r)
	case "latency":
		return decidePreset(now, r)
	}
	return plan{}, refuse(http.StatusNotFound, "unknown operation %q", operation)
}

func decideNode(now control.State, operation, name string) (plan, error) {
	n, err := find(now, name)
	if err != nil {
		return plan{}, err
	}
	steps, err := stepsFor(operation, n)
	if err != nil {
		return plan{}, err
	}
	p := plan{node: name, steps: steps, cuts: now.Cuts}
	if last := steps[len(steps)-1]; last == start || last == resume {
		p.renew = []string{name} // while it was away, cuts were made and healed
	}
	return p, nil
}

// stepsFor returns what an operation does to a node as it is now, or why it cannot.
func stepsFor(operation string, n control.Node) ([]step, error) {
	conflict := func(format string, args ...any) ([]step, error) {
		return nil, refuse(http.StatusConflict, "%s "+format, append([]any{n.Name}, args...)...)
	}
	dead, paused := n.State == control.Dead, n.State == control.Paused
	switch {
	case operation == "restart" && dead:
		return []step{start}, nil
	case (operation == "kill" || operation == "stop") && dead:
		return conflict("is already down")
	case (operation == "stop" || operation == "restart") && paused:
		return conflict("is paused and cannot shut down gracefully; resume it first, or kill it")
	case operation == "restart":
		return []step{stop, start}, nil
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

// decideCut ends the traffic from one node to another, and back unless it is cut one way. What is cut already stays
// so.
func decideCut(now control.State, r control.Request) (plan, error) {
	for _, name := range []string{r.From, r.To} {
		if _, err := find(now, name); err != nil {
			return plan{}, err
		}
	}
	if r.From == r.To {
		return plan{}, refuse(http.StatusBadRequest, "%s has no link to itself; specify two different nodes", r.From)
	}
	p := plan{cuts: append(slices.Clone(now.Cuts), control.Cut{From: r.From, To: r.To}), renew: []string{r.From}}
	if !r.OneWay {
		p.cuts, p.renew = append(p.cuts, control.Cut{From: r.To, To: r.From}), append(p.renew, r.To)
	}
	order := names(now)
	slices.SortFunc(p.cuts, func(a, b control.Cut) int {
		return cmp.Or(slices.Index(order, a.From)-slices.Index(order, b.From), slices.Index(order, a.To)-slices.Index(order, b.To))
	})
	p.cuts = slices.Compact(p.cuts)
	return p, nil
}

func find(now control.State, name string) (control.Node, error) {
	if name == "" {
		return control.Node{}, refuse(http.StatusBadRequest, "the node name is missing")
	}
	i := slices.IndexFunc(now.Nodes, func(n control.Node) bool { return n.Name == name })
	if i < 0 {
		return control.Node{}, refuse(http.StatusNotFound, "unknown node %q; the nodes are %s to %s", name,
			now.Nodes[0].Name, now.Nodes[len(now.Nodes)-1].Name)
	}
	return now.Nodes[i], nil
}

func names(s control.State) (all []string) {
	for _, n := range s.Nodes {
		all = append(all, n.Name)
	}
	return all
}

// cutOff returns the addresses of the peers to which a node sends nothing.
func cutOff(s control.State, from string) []string {
	peers := []string{}
	for _, to := range s.Nodes {
		if slices.Contains(s.Cuts, control.Cut{From: from, To: to.Name}) {
			peers = append(peers, to.Peer)
		}
	}
	return peers
}

// words are the operation as "cartwheel chaos" takes it.
func words(operation string, r control.Request) string {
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
