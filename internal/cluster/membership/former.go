package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"cartwheel/internal/base/hostaddr"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/plan"
	"cartwheel/ring"
)

// Store keeps small documents durably. Load returns an error that wraps [fs.ErrNotExist] for
// one that was never saved.
type Store interface {
	Save(name string, data []byte) error
	Load(name string) ([]byte, error)
}

const (
	// RingFile is the ring document that this node holds.
	RingFile = "ring.json"
	// promiseFile is the first ring that this node has promised to take.
	promiseFile = "forming.json"
)

// FormConfig says how the first ring comes about. All fields but Seeds, Moved, Replace, Staged, Cluster, Lookup,
// Loopback, Logger and Every are required.
type FormConfig struct {
	Self   cluster.Node
	Life   uint64            // random per process: tells this process from another one with its uuid
	Seeds  []string          // peer addresses to greet first
	Moved  map[string]string // peer addresses at which members were seen last, by uuid
	Expect int               // members of the first ring; a node that expects 1 may join a ring that is there

	Replace string           // name of the dead member whose place it takes when it joins
	Staged  bool             // it joins when an operator says so
	Disk    func() plan.Disk // of this node; nil: not known
	// CheckDir returns an error if the path of the data directory now leads to another directory. It may be nil.
	CheckDir func() error

	Partitions, N, Tokens int    // of the first ring
	Cluster               string // its uuid; "" draws one

	Store  Store
	Call   cluster.CallAddr
	Lookup hostaddr.Lookup
	// Loopback is the loopback address that Self.Peer stands for, if only this machine can reach the node.
	Loopback string

	Logger *slog.Logger  // discards
	Every  time.Duration // between two rounds of greetings; 250 ms
}

// Former makes or learns the first ring. Run it once; Serve may be called at any time and by
// several goroutines.
type Former struct {
	cfg   FormConfig
	chain *Chain

	mu    sync.Mutex
	state forming // see lock

	waiting atomic.Pointer[string] // what Run waits for, as logged last
	address netip.AddrPort         // of this node; Run's own until it returns

	// Only Run's goroutine uses these fields.
	refreshed   time.Time // when refreshNames last resolved the names
	unreachable string    // the latest result of checkReachable
	nameTaken   bool      // in the last round, a member had this node's name
}

// NewFormer returns a Former that holds what the store has of an earlier life. Its error says
// what is wrong with the configuration or the stored documents.
func NewFormer(cfg FormConfig) (*Former, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Every == 0 {
		cfg.Every = 250 * time.Millisecond
	}
	f := &Former{cfg: cfg, state: newForming(greeting{cfg.Self, cfg.Life, cfg.Expect}, cfg.Seeds, cfg.Moved)}
	if cfg.Expect < 1 || cfg.Expect > maxCandidates {
		return nil, fmt.Errorf("cannot bootstrap a cluster with %d members; the number must be 1 to %d", cfg.Expect, maxCandidates)
	}
	// What is wrong with this node alone is said now, not when all the others are here.
	if err := withMembers(f.newRing(), []cluster.Node{cfg.Self}).Validate(); err != nil {
		return nil, fmt.Errorf("cannot bootstrap the cluster: %w", err)
	}
	f.state.replace = cfg.Replace
	var err error
	if f.chain, err = NewChain(cfg.Store); err != nil {
		return nil, err
	}
	if f.state.agreed.promise, err = load(cfg.Store, promiseFile, "accepted bootstrap proposal", decodeProposal); err != nil {
		return nil, err
	}
	return f, nil
}

// Chain returns the owner of this node's ring document.
func (f *Former) Chain() *Chain { return f.chain }

// lock locks the state, which has the present ring then: others change that once the node runs.
func (f *Former) lock() {
	f.mu.Lock()
	f.state.agreed.document = f.chain.Document()
}

// load reads a document of the store; nil if it was never saved.
func load[T any](s Store, name, what string, decode func([]byte) (T, error)) (*T, error) {
	data, err := s.Load(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the %s from the data directory: %w", what, err)
	}
	v, err := decode(data)
	if err != nil {
		return nil, fmt.Errorf("read the %s from the data directory: %w; if %s is corrupt, move it out of the data directory "+
			"(docs/reference/data-directory.md describes the effect for each file)", what, err, name)
	}
	return &v, nil
}

// newRing returns the ring of a new cluster, without members.
func (f *Former) newRing() ring.Document {
	doc := ring.Document{Cluster: uuid.NewString(), Version: 1, Partitions: f.cfg.Partitions, N: f.cfg.N, Tokens: f.cfg.Tokens}
	if f.cfg.Cluster != "" {
		// One set of certificates can form two rings, as when a node starts without --join. The label keeps them strangers,
		// and the realm keeps their contexts and backups apart.
		doc.Cluster, doc.Label, doc.Realm = f.cfg.Cluster, doc.Cluster, doc.Cluster
	}
	return doc
}

// Run returns the ring document, which is on disk by then. It blocks until the first ring is
// decided, or has this node, and this node's address can be looked up, or ctx ends. It returns [ErrNotMember], [ErrNameTaken],
// [ErrRemoved], [ErrOtherCluster] or [cluster.ErrDuplicate] if this node cannot be part of a ring. After an error a new process has to
// try.
func (f *Former) Run(ctx context.Context) (ring.Document, error) {
	for {
		// A disk that is mounted late hides the empty directory. The node exits, so that its next start finds the data.
		if f.cfg.CheckDir != nil {
			if err := f.cfg.CheckDir(); err != nil {
				return ring.Document{}, err
			}
		}
		if f.refreshNames(ctx); f.unreachable != "" && f.chain.Document() == nil {
			if f.waits(f.unreachable) {
				f.cfg.Logger.Warn("waiting for an address at which other nodes can reach this node", "why", f.unreachable)
			}
			if err := pause(ctx, lookupEvery); err != nil {
				return ring.Document{}, err
			}
			continue
		}
		// Also when the ring is on the disk: a member must notice that it was given the directory of
		// another cluster.
		lost, gates, err := f.greetAll(ctx)
		if err != nil {
			return ring.Document{}, err
		}
		switch {
		case f.chain.Document() != nil:
		case len(gates) > 0:
			err = f.join(ctx, gates)
		case f.cfg.Replace != "" || f.cfg.Staged || f.state.metCluster || f.cfg.Expect == 1 && slices.ContainsFunc(f.state.seeds, f.state.elsewhere):
			// A node that was told to join others never makes a ring without them. With --replace or --staged, that holds
			// even if --join names only its own address.
			if why := f.state.withSeedProblem("no other member responds at any --join address"); f.waits(why) {
				f.cfg.Logger.Info("waiting to join the cluster", "why", why)
			}
		default:
			err = f.propose(ctx)
		}
		if err != nil {
			return ring.Document{}, err
		}
		if doc := f.chain.Document(); doc != nil {
			if err := f.checkMember(doc); err != nil {
				return ring.Document{}, err
			}
			// A member that seems to have the wrong directory goes on greeting, until one of its
			// own cluster answers.
			if !lost {
				return *doc, f.awaitAddress(ctx)
			}
		}
		// Jitter keeps nodes that were started together from greeting in step.
		if err := pause(ctx, f.cfg.Every); err != nil {
			return ring.Document{}, err
		}
	}
}

// checkMember returns an error unless this node is a member of doc.
func (f *Former) checkMember(doc *ring.Document) error {
	f.lock()
	defer f.mu.Unlock()
	return f.state.stranger(doc)
}

// pause waits for half of d to one and a half of it, or until ctx ends: then it returns why.
func pause(ctx context.Context, d time.Duration) error {
	return timeutil.Sleep(ctx, timeutil.Jitter(d, d/2))
}

// Waiting returns what Run waits for, in words for the operator.
func (f *Former) Waiting() string {
	if why := f.waiting.Load(); why != nil {
		return *why
	}
	return "looking for the other nodes"
}

// waits notes what Run waits for, and reports whether that is news.
func (f *Former) waits(why string) (news bool) {
	news = why != f.Waiting()
	f.waiting.Store(&why)
	return news
}

// adopt takes doc as the ring, durably. Only Run's goroutine calls it.
func (f *Former) adopt(doc ring.Document) error {
	if _, err := f.chain.Take(doc); err != nil {
		return err
	}
	f.lock()
	defer f.mu.Unlock()
	f.state.agreed.decide(doc)
	return nil
}

// Serve answers a cluster.KindHello, KindForm or KindReplace request of another node. It may wait for the disk.
func (f *Former) Serve(kind cluster.Kind, payload []byte) ([]byte, error) {
	switch kind {
	case cluster.KindHello:
		h, err := decodeHello(payload)
		if err != nil {
			return nil, err
		}
		f.lock()
		defer f.mu.Unlock()
		f.state.greeted(h, time.Now())
		return json.Marshal(f.state.hello(time.Now()))
	case cluster.KindForm:
		p, err := decodeProposal(payload)
		if err != nil {
			return nil, err
		}
		return json.Marshal(f.grant(p))
	case cluster.KindReplace:
		return nil, f.serveReplace(payload)
	}
	return nil, fmt.Errorf("gossip: %w %d", cluster.ErrUnknownKind, kind)
}

// grant promises p's document to its lead unless another one was promised or decided.
func (f *Former) grant(p proposal) promised {
	// The lock is held over the save on purpose: what is on disk must be the latest promise,
	// and nothing may be proposed, promised or released meanwhile.
	f.lock()
	defer f.mu.Unlock()
	if why := f.state.agreed.refusal(p); why != "" {
		return promised{Why: why}
	}
	if f.state.agreed.document != nil {
		return promised{Granted: true}
	}
	if f.state.metCluster {
		return promised{Why: "it is waiting to join an existing cluster"}
	}
	// Durable first: a promise forgotten in a crash could let two rings have this node.
	if err := f.cfg.Store.Save(promiseFile, encode(p)); err != nil {
		return promised{Why: fmt.Sprintf("save the accepted bootstrap proposal: %v", err)}
	}
	f.state.agreed.give(p)
	return promised{Granted: true}
}
