package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/ring"
)

// callTimeout bounds one request of a forming node.
const callTimeout = 2 * time.Second

// answer is what came of asking a node.
type answer struct {
	data []byte
	err  error
}

// askAll sends a request to the nodes at these addresses in parallel. The responses are in the same order.
func (f *Former) askAll(ctx context.Context, addrs []string, endpoint rpc.RawEndpoint, request any) []answer {
	answers := make([]answer, len(addrs))
	for i, r := range endpoint.Broadcast(ctx, f.cfg.Call, addrs, callTimeout, encode(request)) {
		answers[i] = answer{r.Response, r.Err}
	}
	return answers
}

// greetAll greets the seeds and all candidates at once and takes in what they answer. Nodes
// that do not answer are tried again in the next round. lost is what [astray] says. gates are members of
// rings that this node may join.
func (f *Former) greetAll(ctx context.Context) (lost bool, gates []gate, err error) {
	f.lock()
	now := time.Now()
	// given is read before the questions leave: an answer releases no promise that was given since.
	targets, greeting, given := f.state.targets(now), f.state.hello(now), f.state.agreed.given
	f.mu.Unlock()
	addrs := slices.Sorted(maps.Keys(targets))
	var foreign error // of the seed at stale
	stale, anyKin := "", false
	f.nameTaken = false
	for i, a := range f.askAll(ctx, addrs, helloEndpoint, greeting) {
		addr := addrs[i]
		kin, err := f.learn(addr, targets[addr], a, given)
		switch {
		case errors.Is(err, ErrOtherCluster):
			foreign, stale = err, addr
		case errors.Is(err, ErrNameTaken) && f.cfg.Replace == "":
			f.nameTaken = true
			fallthrough
		case errors.Is(err, ErrNotMember) && (f.cfg.Expect == 1 || f.joiner().Replace != ""):
			h, _ := decodeHello(a.data) // learn has decoded it without an error
			gates = append(gates, gate{addr, h.From.Self.UUID, clusterOf(h)})
		case errors.Is(err, ErrNotMember):
			return false, nil, fmt.Errorf("%w; start this node without --expect to join that cluster", err)
		case errors.Is(err, ErrFork): // the ring on this node's disk is as good
			f.cfg.Logger.Error("another node has a different ring with the same version", "address", addr, "err", err)
		case err != nil:
			return false, nil, err
		}
		anyKin = anyKin || kin
	}
	// This outlasts the answer that showed it: the node must not begin to serve when the survivors restart.
	if f.state.leftBehind {
		why := "the other members force-removed this node and now form a separate cluster; " +
			"start this node with an empty data directory to join them"
		if f.waits(why) {
			f.cfg.Logger.Warn(why)
		}
		return !anyKin, nil, nil
	}
	if foreign == nil {
		return false, gates, nil
	}
	// Only now, when all have answered, is it known whether another member of the own cluster is there.
	if lost, err = astray(len(f.chain.Document().Members), anyKin, foreign); err != nil {
		return false, nil, err
	}
	f.tellForeign(stale, lost)
	return lost, nil, nil
}

// learn takes in what came of greeting the node that was thought to be at addr: see [forming.answered]. kin says that
// another member of this node's ring has answered.
func (f *Former) learn(addr, meant string, a answer, given int) (kin bool, err error) {
	var h hello
	if a.err == nil {
		h, a.err = decodeHello(a.data)
	}
	f.lock()
	var found *ring.Document
	f.state.failed[addr] = a.err
	switch {
	case a.err == nil:
		found, err = f.state.answered(meant, h, given, time.Now())
		kin = found != nil || f.state.isKin(h)
	case errors.Is(a.err, cluster.ErrDuplicate):
		err = a.err
	case !errors.Is(a.err, cluster.ErrSelf):
		f.cfg.Logger.Debug("a node did not respond to a discovery request", "addr", addr, "err", a.err)
	}
	f.mu.Unlock()
	if found != nil {
		err = f.adopt(*found)
	}
	return kin, err
}

// tellForeign says once what is wrong with a seed.
func (f *Former) tellForeign(addr string, lost bool) {
	why := "a --join address is out of date and now belongs to a different cluster"
	if lost {
		why = "no member of this node's cluster responds, and the node at a --join address belongs to a different cluster"
	}
	if f.waits(why) {
		f.cfg.Logger.Warn(why, "address", addr)
	}
}

// propose tries to decide the first ring once, if it is this node's turn.
func (f *Former) propose(ctx context.Context) error {
	f.lock()
	p, why := f.state.next(f.newRing(), time.Now())
	f.mu.Unlock()
	if p != nil {
		// Without the lock, as the others may ask this node meanwhile. It promises them nothing, since
		// it has a proposal.
		why = f.collect(ctx, p)
	}
	if why != "" {
		if why = f.state.withSeedProblem(why); f.waits(why) {
			f.cfg.Logger.Info("waiting to bootstrap the cluster", "why", why)
		}
		return nil
	}
	if err := f.adopt(p.Document); err != nil {
		return err
	}
	f.cfg.Logger.Info("cluster bootstrapped", "cluster", p.Document.Cluster, "members", len(p.Document.Members))
	return nil
}

// collect asks all other members of p for their promise. It returns "" if all gave it, else
// why one did not.
func (f *Former) collect(ctx context.Context, p *proposal) (why string) {
	var names, addrs []string
	for _, m := range p.Document.Members {
		if m.UUID != p.Lead {
			names, addrs = append(names, m.Name), append(addrs, m.Peer)
		}
	}
	for i, a := range f.askAll(ctx, addrs, formEndpoint, p) {
		// One that does not promise may promise another ring, so all must. Those that have promised
		// keep it, and grant it again in the next round.
		if err := a.granted(); err != nil {
			return fmt.Sprintf("node %s: %v", names[i], err)
		}
	}
	return ""
}

// granted returns nil if the answer is a promise, else why it is none.
func (a answer) granted() error {
	if a.err != nil {
		return a.err
	}
	var p promised
	if err := json.Unmarshal(a.data, &p); err != nil {
		return fmt.Errorf("malformed response: %w", err)
	}
	if !p.Granted {
		return fmt.Errorf("%.255s", p.Why)
	}
	return nil
}
