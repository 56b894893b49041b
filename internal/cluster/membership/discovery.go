package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/ring"
)

// callTimeout limits one membership request or name lookup.
const callTimeout = 2 * time.Second

// callAll sends a request to the given addresses in parallel, and returns the results in the same
// order.
func (f *Bootstrapper) callAll(ctx context.Context, addrs []string, endpoint rpc.RawEndpoint, request any) []rpc.Result[[]byte] {
	return endpoint.Broadcast(ctx, f.cfg.Call, addrs, callTimeout, mustMarshal(request))
}

// discoverNodes runs one discovery round. It sends a hello to the seeds and all known nodes in
// parallel, and adopts a ring from the responses if this node needs one. Nodes that do not respond
// are retried in the next round.
//
// mustWait means that this node has a ring but must not serve yet, because it has reached only
// another cluster or another part of its own. contacts lists members of existing clusters that this
// node may ask to join. An error means that the node must exit.
func (f *Bootstrapper) discoverNodes(ctx context.Context) (mustWait bool, contacts []contact, err error) {
	f.lockState()
	now := time.Now()
	// Read promiseCount before sending, so that a response cannot release a promise that is made in
	// the meantime.
	targets, request, promiseCount := f.state.helloTargets(now), f.state.buildHello(now, rand.Uint64()), f.state.agreement.promiseCount
	f.mu.Unlock()
	addrs := slices.Sorted(maps.Keys(targets))
	var otherClusterErr error // the error for the seed at otherClusterAddr
	otherClusterAddr, anyOwnMember := "", false
	f.nameTaken = false
	for i, a := range f.callAll(ctx, addrs, helloEndpoint, request) {
		addr := addrs[i]
		ownMember, err := f.handleHelloResult(addr, targets[addr], a, promiseCount)
		switch {
		case errors.Is(err, ErrOtherCluster):
			otherClusterErr, otherClusterAddr = err, addr
		case errors.Is(err, ErrNameTaken) && f.cfg.Replace == "":
			f.nameTaken = true
			fallthrough
		case errors.Is(err, ErrNotMember) && (f.cfg.Expect == 1 || f.joinRequest().Replace != ""):
			h, _ := decodeHello(a.Response) // handleHelloResult has already decoded it
			contacts = append(contacts, contact{addr, h.From.Self.UUID, clusterOf(h)})
		case errors.Is(err, ErrNotMember):
			return false, nil, fmt.Errorf("%w; start this node without --expect to join that cluster", err)
		case errors.Is(err, ErrFork): // This node's ring is no less valid than the other one.
			f.cfg.Logger.Error("another node has a different ring with the same version", "address", addr, "err", err)
		case err != nil:
			return false, nil, err
		}
		anyOwnMember = anyOwnMember || ownMember
	}
	// A node that a split has removed refuses clients, but starts so that an operator can back it up.
	if len(f.chain.RemovedBy()) > 0 {
		return false, nil, nil
	}
	if otherClusterErr == nil {
		return false, contacts, nil
	}
	// Only the complete round shows whether any member of this node's own cluster is reachable.
	if mustWait, err = handleOtherClusterSeed(len(f.chain.Document().Members), anyOwnMember, otherClusterErr); err != nil {
		return false, nil, err
	}
	f.warnOfOtherCluster(otherClusterAddr, mustWait)
	return mustWait, nil, nil
}

// handleHelloResult processes the result of a hello to addr, and adopts the ring in the response if
// this node needs it. It records a split that has removed this node.
// See [bootstrapState.handleHelloResponse] for the parameters. ownMember
// reports that another member of this node's ring has responded.
func (f *Bootstrapper) handleHelloResult(addr, expectedUUID string, a rpc.Result[[]byte], promiseCount int) (ownMember bool, err error) {
	var h hello
	if a.Err == nil {
		h, a.Err = decodeHello(a.Response)
	}
	f.lockState()
	var found *ring.Document
	f.state.helloErrs[addr] = a.Err
	switch {
	case a.Err == nil:
		found, err = f.state.handleHelloResponse(expectedUUID, h, promiseCount, time.Now())
		ownMember = found != nil || f.state.isFromOwnCluster(h)
	case errors.Is(a.Err, cluster.ErrDuplicate):
		err = a.Err
	case !errors.Is(a.Err, cluster.ErrSelf):
		f.cfg.Logger.Debug("a node did not respond to a discovery request", "addr", addr, "err", a.Err)
	}
	doc, ringErr := f.state.decodeRing(h)
	f.mu.Unlock()
	if ringErr == nil {
		f.chain.checkForRemoval(f.cfg.Self.UUID, h.From, &doc, f.cfg.Logger)
	}
	if found != nil {
		err = f.adoptRing(*found)
	}
	return ownMember, err
}

// warnOfOtherCluster records as the wait reason that the seed at addr belongs to another cluster,
// and logs the reason if it has changed. mustWait says that no member of this node's own cluster
// has responded.
func (f *Bootstrapper) warnOfOtherCluster(addr string, mustWait bool) {
	reason := "a --join address is out of date and now belongs to a different cluster"
	if mustWait {
		reason = "no member of this node's cluster responds, and the node at a --join address belongs to a different cluster"
	}
	if f.setWaitReason(reason) {
		f.cfg.Logger.Warn(reason, "address", addr)
	}
}

// tryBootstrap makes one attempt to decide the initial ring, if this node is the proposer. It saves
// the ring when all members have promised to accept it. If this node is not the proposer or a
// promise is missing, it records the wait reason and returns nil.
func (f *Bootstrapper) tryBootstrap(ctx context.Context) error {
	f.lockState()
	p, reason := f.state.nextProposal(f.newRing(), time.Now())
	f.mu.Unlock()
	if p != nil {
		// The lock is released, because other nodes may send requests meanwhile. This node makes no
		// promises while it has a proposal.
		reason = f.collectPromises(ctx, p)
	}
	if reason != "" {
		if reason = f.state.withSeedProblem(reason); f.setWaitReason(reason) {
			f.cfg.Logger.Info("waiting to bootstrap the cluster", "why", reason)
		}
		return nil
	}
	f.proposed.Store(&p.Document)
	if err := f.adoptRing(p.Document); err != nil {
		return err
	}
	f.cfg.Logger.Info("cluster bootstrapped", "cluster", p.Document.Cluster, "members", len(p.Document.Members))
	return nil
}

// collectPromises asks all other members of the proposal for a promise. It returns "" if all of
// them have promised, and otherwise the reason for the first failure.
func (f *Bootstrapper) collectPromises(ctx context.Context, p *proposal) (reason string) {
	var names, addrs []string
	for _, m := range p.Document.Members {
		if m.UUID != p.Proposer {
			names, addrs = append(names, m.Name), append(addrs, m.Peer)
		}
	}
	for i, a := range f.callAll(ctx, addrs, bootstrapEndpoint, p) {
		// Every member must promise, because any other member could still join a different ring.
		// Members that have promised keep their promise, and grant it again in the next round.
		if err := checkPromise(a); err != nil {
			return fmt.Sprintf("node %s: %v", names[i], err)
		}
	}
	return ""
}

// checkPromise returns nil if the responding node has promised to accept the proposed initial ring.
// Otherwise it returns the call's error or the node's reason for refusing.
func checkPromise(a rpc.Result[[]byte]) error {
	if a.Err != nil {
		return a.Err
	}
	var p promiseResponse
	if err := json.Unmarshal(a.Response, &p); err != nil {
		return fmt.Errorf("malformed response: %w", err)
	}
	if !p.Granted {
		return fmt.Errorf("%.255s", p.Reason)
	}
	return nil
}
