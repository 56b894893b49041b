package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"uuid"

	"cartwheel/internal/base/hostaddr"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/plan"
	"cartwheel/ring"
)

// Store saves small metadata files durably. If a file was never saved, Load returns an error that
// wraps [fs.ErrNotExist].
type Store interface {
	Save(name string, data []byte) error
	Load(name string) ([]byte, error)
}

const (
	// RingFile stores this node's current ring.
	RingFile = "ring.json"
	// promiseFile stores the bootstrap proposal that this node has promised to accept.
	promiseFile = "forming.json"

	discoveryInterval = 250 * time.Millisecond // the time between two discovery rounds
)

// BootstrapConfig configures a [Bootstrapper]. Self, Incarnation, Expect, Partitions, N, Tokens,
// Store and Call are required.
type BootstrapConfig struct {
	Self          cluster.Node
	Incarnation   uint64            // a random number that distinguishes processes with the same UUID
	Seeds         []string          // the peer addresses from --join
	LastAddresses map[string]string // the last known peer addresses of the members, by UUID
	Expect        int               // number of members of the initial ring; with 1, the node may join an existing cluster

	Replace string           // name of the dead member that this node replaces
	Staged  bool             // the node joins only when an operator commits the change
	Disk    func() plan.Disk // returns this node's disk usage; nil if unknown

	Partitions, N, Tokens int    // parameters of the initial ring
	NPerZone              int    // if not 0, replaces N and counts in each zone; all founders must agree on it
	Cluster               string // the new cluster's UUID; "" generates one

	Store  Store
	Call   cluster.CallAddr
	Lookup hostaddr.Lookup
	// Loopback is the loopback address that Self.Peer stands for, if only this machine can reach the node.
	Loopback string

	Logger *slog.Logger // nil discards the log
}

// Bootstrapper obtains the ring when a node starts. It loads the saved ring, joins an existing
// cluster, or bootstraps a new cluster with other nodes. Call Run once. Serve may be called
// concurrently at any time.
type Bootstrapper struct {
	cfg   BootstrapConfig
	chain *Chain

	mu    sync.Mutex
	state bootstrapState // guarded by mu; see lockState

	proposed   atomic.Pointer[ring.Document] // the latest initial ring that this process has decided or promised
	waitReason atomic.Pointer[string]        // what Run is waiting for
	address    netip.AddrPort                // this node's resolved address; only Run uses it until Run returns

	// Only Run's goroutine uses these fields.
	refreshed   time.Time // when refreshNames last resolved the names
	unreachable string    // the latest result of checkReachable
	nameTaken   bool      // in the last round, a member had this node's name
}

// NewBootstrapper loads the saved ring and promise, if there are any. It fails if the configuration
// is invalid or a file cannot be read.
func NewBootstrapper(cfg BootstrapConfig) (*Bootstrapper, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	f := &Bootstrapper{cfg: cfg, state: newBootstrapState(nodeInfo{cfg.Self, cfg.Incarnation, cfg.Expect, cfg.NPerZone}, cfg.Seeds, cfg.LastAddresses)}
	if cfg.Expect < 1 || cfg.Expect > maxCandidates {
		return nil, fmt.Errorf("cannot bootstrap a cluster with %d members; the number must be 1 to %d", cfg.Expect, maxCandidates)
	}
	// Report an invalid local configuration now, instead of after all other nodes have been found.
	if err := withMembers(f.newRing(), []cluster.Node{cfg.Self}).Validate(); err != nil {
		return nil, fmt.Errorf("cannot bootstrap the cluster: %w", err)
	}
	f.state.replace = cfg.Replace
	var err error
	if f.chain, err = NewChain(cfg.Store); err != nil {
		return nil, err
	}
	if f.state.agreement.promise, err = loadFile(cfg.Store, promiseFile, "accepted bootstrap proposal", decodeProposal); err != nil {
		return nil, err
	}
	return f, nil
}

// Chain returns the chain that holds this node's ring.
func (f *Bootstrapper) Chain() *Chain { return f.chain }

// HasFounded reports whether this process has taken part in the bootstrap of the cluster that has the ring doc.
func (f *Bootstrapper) HasFounded(doc ring.Document) bool {
	proposed := f.proposed.Load()
	return proposed != nil && proposed.Hash() == doc.Hash()
}

// lockState locks f.mu and copies the chain's current ring into the state, because the Reconfigurer
// changes the ring once the node is running. The caller unlocks f.mu.
func (f *Bootstrapper) lockState() {
	f.mu.Lock()
	f.state.agreement.document = f.chain.Document()
}

// loadFile reads and decodes a metadata file. It returns nil if the file was never saved. The
// description appears in errors.
func loadFile[T any](s Store, name, description string, decode func([]byte) (T, error)) (*T, error) {
	data, err := s.Load(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the %s from the data directory: %w", description, err)
	}
	v, err := decode(data)
	if err != nil {
		return nil, fmt.Errorf("read the %s from the data directory: %w; if %s is corrupt, move it out of the data directory "+
			"(docs/operate/disks.md#the-data-directory describes the effect for each file)", description, err, name)
	}
	return &v, nil
}

// newRing returns the initial ring of a new cluster, without members.
func (f *Bootstrapper) newRing() ring.Document {
	doc := ring.Document{Cluster: uuid.New().String(), Version: 1, Partitions: f.cfg.Partitions, N: f.cfg.N, Tokens: f.cfg.Tokens}
	if f.cfg.Cluster != "" {
		// Nodes with the same certificates can bootstrap two clusters, for example if one node
		// starts without --join. The label keeps their nodes from communicating, and the realm
		// keeps their contexts and backups apart.
		doc.Cluster, doc.Label, doc.Realm = f.cfg.Cluster, doc.Cluster, doc.Cluster
	}
	return doc
}

// Run loads, joins or bootstraps the ring. It blocks until this node is a member of a saved ring
// and its advertised address resolves, and then returns the ring. It also returns when ctx is done,
// and when a save fails.
//
// If this node cannot become a member, the error is [ErrNotMember], [ErrNameTaken], [ErrRemoved],
// [ErrJoinRefused], [ErrOtherCluster] or [cluster.ErrDuplicate]. After an error, the process must
// be restarted to try again.
func (f *Bootstrapper) Run(ctx context.Context) (ring.Document, error) {
	for {
		if f.refreshNames(ctx); f.unreachable != "" && f.chain.Document() == nil {
			if f.setWaitReason(f.unreachable) {
				f.cfg.Logger.Warn("waiting for an address at which other nodes can reach this node", "why", f.unreachable)
			}
			if err := sleepWithJitter(ctx, lookupInterval); err != nil {
				return ring.Document{}, err
			}
			continue
		}
		// Discovery runs even if there is a saved ring, so that a node notices when it has the data
		// directory of another cluster.
		mustWait, contacts, err := f.discoverNodes(ctx)
		if err != nil {
			return ring.Document{}, err
		}
		switch {
		case f.chain.Document() != nil:
		case len(contacts) > 0:
			err = f.requestJoin(ctx, contacts)
		case f.cfg.Replace != "" || f.cfg.Staged || f.state.foundCluster ||
			f.cfg.Expect == 1 && slices.ContainsFunc(f.state.seeds, f.state.mayBeOtherNode):
			// A node that was told to join other nodes never bootstraps without them. With
			// --replace or --staged, that holds even if --join names only its own address.
			if reason := f.explainMissingCluster(); f.setWaitReason(reason) {
				f.cfg.Logger.Info("waiting to join the cluster", "why", reason)
			}
		default:
			err = f.tryBootstrap(ctx)
		}
		if err != nil {
			return ring.Document{}, err
		}
		if doc := f.chain.Document(); doc != nil {
			if err := f.checkMember(doc); err != nil {
				return ring.Document{}, err
			}
			// A node that may have the wrong data directory continues discovery until a member of
			// its own cluster responds.
			if !mustWait {
				return *doc, f.awaitAddress(ctx)
			}
		}
		// The jitter keeps nodes that were started together from sending their hellos in step.
		if err := sleepWithJitter(ctx, discoveryInterval); err != nil {
			return ring.Document{}, err
		}
	}
}

// explainMissingCluster returns the wait reason of a node that has found no member to join.
func (f *Bootstrapper) explainMissingCluster() string {
	f.lockState()
	defer f.mu.Unlock()

	reason := "no other member responds at any --join address"
	knowsOfCluster := f.cfg.Replace != "" || f.cfg.Staged || f.state.foundCluster
	if !knowsOfCluster && len(f.state.candidates.others) > 0 {
		reason += "; the nodes that respond are new too, so if no cluster exists yet, " +
			"restart every node with --expect and the number of nodes"
	}
	return f.state.withSeedProblem(reason)
}

// checkMember returns an error unless this node is a member of doc.
func (f *Bootstrapper) checkMember(doc *ring.Document) error {
	f.lockState()
	defer f.mu.Unlock()
	return f.state.checkMembership(doc)
}

// sleepWithJitter sleeps for a random time between 0.5 and 1.5 times d. It returns an error if ctx
// is done first.
func sleepWithJitter(ctx context.Context, d time.Duration) error {
	return timeutil.Sleep(ctx, timeutil.Jitter(d, d/2))
}

// WaitReason tells the operator what Run is waiting for.
func (f *Bootstrapper) WaitReason() string {
	if reason := f.waitReason.Load(); reason != nil {
		return *reason
	}
	return "looking for the other nodes"
}

// setWaitReason records what Run is waiting for. It reports whether the reason has changed, so that
// the caller logs each reason only once.
func (f *Bootstrapper) setWaitReason(reason string) (changed bool) {
	changed = reason != f.WaitReason()
	f.waitReason.Store(&reason)
	return changed
}

// adoptRing saves doc as this node's ring. Only Run's goroutine calls it.
func (f *Bootstrapper) adoptRing(doc ring.Document) error {
	if _, err := f.chain.Adopt(doc); err != nil {
		return err
	}
	f.lockState()
	defer f.mu.Unlock()
	f.state.agreement.recordDecision(doc)
	return nil
}

// Serve handles a hello, bootstrap or replace request from another node. It may wait for the disk.
func (f *Bootstrapper) Serve(kind cluster.Kind, payload []byte) ([]byte, error) {
	switch kind {
	case cluster.KindHello:
		h, err := decodeHello(payload)
		if err != nil {
			return nil, err
		}
		f.lockState()
		defer f.mu.Unlock()
		f.state.handleHelloRequest(h, time.Now())
		return json.Marshal(f.state.buildHello(time.Now(), rand.Uint64()))
	case cluster.KindBootstrap:
		p, err := decodeProposal(payload)
		if err != nil {
			return nil, err
		}
		return json.Marshal(f.serveProposal(p))
	case cluster.KindReplace:
		return nil, f.serveReplace(payload)
	}
	return nil, fmt.Errorf("gossip: %w %d", cluster.ErrUnknownKind, kind)
}

// serveProposal durably promises to accept the proposed initial ring, unless this node is committed
// to another ring or cluster.
func (f *Bootstrapper) serveProposal(p proposal) promiseResponse {
	// The lock is held during the save, so that the file has the latest promise and nothing is
	// proposed, promised or released in the meantime.
	f.lockState()
	defer f.mu.Unlock()
	if reason := f.state.agreement.checkProposal(p); reason != "" {
		return promiseResponse{Reason: reason}
	}
	if f.state.agreement.document != nil {
		return promiseResponse{Granted: true}
	}
	if f.state.foundCluster {
		return promiseResponse{Reason: "it is waiting to join an existing cluster"}
	}
	// Save before responding. A promise that is lost in a crash could make this node a member of
	// two rings.
	if err := f.cfg.Store.Save(promiseFile, mustMarshal(p)); err != nil {
		return promiseResponse{Reason: fmt.Sprintf("save the accepted bootstrap proposal: %v", err)}
	}
	f.state.agreement.recordPromise(p)
	f.proposed.Store(&p.Document)
	return promiseResponse{Granted: true}
}

// decodeJSON decodes a stored document. It is separate from the codec of package rpc, so that a change of the network's
// format cannot change a stored format.
func decodeJSON[T any](data []byte) (T, error) {
	var value T
	err := json.Unmarshal(data, &value)
	return value, err
}
