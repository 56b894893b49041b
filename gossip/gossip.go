package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"cartwheel/internal/base/hostaddr"
	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// Wire is the gossip half of a node's peer port: see package transport.
type Wire interface {
	Streams() <-chan net.Conn
	Dial(addr string, timeout time.Duration) (net.Conn, error)
	Packets() net.PacketConn
}

// Store keeps small documents durably. Load returns an error that wraps [fs.ErrNotExist] for
// one that was never saved.
type Store interface {
	Save(name string, data []byte) error
	Load(name string) ([]byte, error)
}

// Document is a small replicated document. All methods are safe for concurrent use. Digest
// must not block: memberlist calls it with its locks held.
type Document interface {
	Digest() uint64          // equal on two nodes if and only if they hold the same
	Encode() ([]byte, error) // the whole document; the slice is the caller's
	// Merge takes in a whole document or a part of one; it is commutative and idempotent, and
	// what it took in is durable before it returns. The slice is its own.
	Merge([]byte) error
}

// Config says how a [Gossip] works. Durations of zero mean the default given with them; the
// other fields are required, except Address, Lookup, Settings, Documents, Changed, Conflict and Logger. The functions
// must not block, Call excepted.
type Config struct {
	Self         cluster.Node
	Address      netip.AddrPort       // of Self.Peer; zero: Start looks it up
	Lookup       hostaddr.Lookup      // resolves names; nil: the system's resolver
	Cluster      string               // uuid; memberlist's label
	Roster       []ring.Member        // members of the ring document; see SetRoster
	Seeds        []string             // further addresses to find members at, while any is not alive
	Settings     string               // a letter or two on what all nodes should have alike; not told beside very long names
	Capabilities cluster.Capabilities // optional; announced to the other members if the metadata has space
	RingVersion  func() uint64
	Wire         Wire
	Store        Store
	Call         cluster.CallAddr
	Documents    map[string]Document // by name, the same names on all nodes
	StorageDown  func() bool         // the node's store has failed or is in read-only mode
	Changed      func()              // Peers answers differently now
	Conflict     func(addr string)   // another live process, at addr, uses this node's uuid; told again while it does
	Logger       *slog.Logger        // discards

	// ProbeInterval is between two probes of one node's choice; 1 s. A probe waits half of it
	// for a direct answer, and the other half for answers through others and over a stream.
	ProbeInterval time.Duration
	RejoinEvery   time.Duration // between two attempts to reach members that are not alive; 5 s
	PullEvery     time.Duration // between two comparisons of digests without news; 10 s
}

const (
	// claimTimeout bounds the question whether another process has this node's uuid.
	claimTimeout = 2 * time.Second
	// ioTimeout bounds a dial of memberlist and, separately, the exchange that follows.
	ioTimeout = 2 * time.Second
	// maxJoins bounds the concurrent attempts to reach members. Further attempts wait.
	maxJoins = 8
	// reclaimAfter is how long a member must have been dead before its uuid is believed from
	// another address. Two processes with one data directory are found in other ways, so a
	// member that has moved need not wait.
	reclaimAfter = time.Second
)

// WithDefaults returns c with the default in each field that is zero.
func (c Config) WithDefaults() Config {
	for _, d := range []struct {
		field *time.Duration
		value time.Duration
	}{
		{&c.ProbeInterval, time.Second}, {&c.RejoinEvery, 5 * time.Second}, {&c.PullEvery, 10 * time.Second},
	} {
		if *d.field == 0 {
			*d.field = d.value
		}
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Changed == nil {
		c.Changed = func() {}
	}
	if c.Conflict == nil {
		c.Conflict = func(string) {}
	}
	return c
}

// Peer is what is known of a member.
type Peer struct {
	UUID, Name, HTTP, Peer, Zone string
	Alive                        bool
	StorageDown                  bool   // it said that its store accepts no new values
	RingVersion                  uint64 // it said so last; 0 if never seen
	Settings                     string // as in its Config; "" if it has not said
	Life                         uint32 // a random number of its process; 0 if it has not said

	// Announced holds the capabilities that another member lists in its metadata. [cluster.PeerCapabilities]
	// adds the implied ones.
	Announced cluster.Capabilities
}

// Gossip is this node's part in the gossip. Make it with New, Start it, Close it. Its methods
// are safe for concurrent use.
type Gossip struct {
	cfg      Config
	process  uint32 // of its metadata's Life
	peers    atomic.Pointer[[]Peer]
	snapping sync.Mutex // held while peers are made anew

	introduced chan struct{} // see Introduced

	view     chan struct{} // a token: sightings or this node's state changed
	news     chan struct{} // a token, after view's: there may be something to publish, save or pull
	reroute  chan struct{} // a token: a member has announced a loopback address for its name
	publish  atomic.Bool   // this node's metadata changed
	toldDown atomic.Bool   // the state of the store in the metadata that memberlist has taken last

	mu struct {
		sync.Mutex
		roster []ring.Member
		seen   map[string]sighting       // by uuid, for each of the roster, and for some strangers: see maxStrangers
		moved  map[string]string         // by uuid: another address that a member was named at; memberlist refuses it while the old one is not dead
		claims map[string]bool           // addresses that this node's own uuid was named at, to be verified
		routes map[string]netip.AddrPort // by uuid: see route
	}
	had     history
	unknown map[pullKey]time.Time // since when a member shows what no push has brought; the sync loop's own
	saved   map[string]string     // the roster on disk; the sync loop's own

	ctx  context.Context // ends with Leave and Close
	stop func()
	wg   sync.WaitGroup

	life struct {
		sync.Mutex // held while starting, leaving, closing
		list       *memberlist.Memberlist
		closed     bool
	}
}

// New returns a Gossip that is not yet part of anything. It refuses addresses that
// do not fit into what memberlist carries.
func New(cfg Config) (*Gossip, error) {
	cfg = cfg.WithDefaults()
	g := &Gossip{cfg: cfg, view: make(chan struct{}, 1), news: make(chan struct{}, 1), unknown: map[pullKey]time.Time{}, process: rand.Uint32() | 1}
	// A node that fitted in an earlier release must still start, although the metadata has grown. The name and the
	// zone are left out first, because every release takes them from the ring document.
	if g.longestMetadata() > memberlist.MetaMaxSize {
		g.cfg.Self.Name, g.cfg.Self.Zone = "", ""
	}
	if g.cfg.Capabilities != 0 && g.longestMetadata() > memberlist.MetaMaxSize {
		g.cfg.Logger.Warn("this node's addresses are too long for it to announce its capabilities, " +
			"so the other members will not use the newest features; use shorter addresses")
		g.cfg.Capabilities = 0
	}
	if g.longestMetadata() > memberlist.MetaMaxSize {
		g.cfg.Settings = ""
	}
	if g.longestMetadata() > memberlist.MetaMaxSize {
		// The others take this node for one of the first version then, which tells no Life either.
		g.process = 0
	}
	if n := g.longestMetadata(); n > memberlist.MetaMaxSize {
		return nil, fmt.Errorf("gossip: the node's addresses need %d bytes of gossip metadata, but the limit is %d; use shorter addresses",
			n, memberlist.MetaMaxSize)
	}
	g.introduced, g.reroute, g.mu.routes = make(chan struct{}), make(chan struct{}, 1), map[string]netip.AddrPort{}
	g.mu.seen, g.mu.moved, g.mu.claims = map[string]sighting{}, map[string]string{}, map[string]bool{}
	g.setRoster(cfg.Roster)
	g.loadRoster()
	g.ctx, g.stop = context.WithCancel(context.Background())
	g.snapshot()
	return g, nil
}

// Start joins the cluster and goes on trying in the background; it does not wait for others.
// It fails if this node's address cannot be told to others.
func (g *Gossip) Start() error {
	g.life.Lock()
	defer g.life.Unlock()
	if g.ctx.Err() != nil {
		return errors.New("gossip: closed")
	}
	addr := g.cfg.Address
	if !addr.IsValid() {
		var err error
		if addr, err = resolve(g.ctx, g.cfg.Lookup, g.cfg.Self.Peer); err != nil {
			return fmt.Errorf("gossip: resolve the advertised address: %w", err)
		}
	}
	wire := newAdapter(g.cfg.Wire, addr, g.route)
	c := memberlist.DefaultLANConfig()
	c.Name = g.cfg.Self.UUID
	c.Label = g.cfg.Cluster
	c.Transport = wire
	c.BindPort, c.AdvertiseAddr, c.AdvertisePort = int(addr.Port()), addr.Addr().String(), int(addr.Port())
	// What memberlist calls the timeout is when it turns to other ways; all of them together
	// have the interval. Were the two equal, one lost packet would make a member suspected.
	c.ProbeInterval, c.ProbeTimeout = g.cfg.ProbeInterval, g.cfg.ProbeInterval/2
	c.SuspicionMult = 6         // nodes share CPUs with others: better late than wrong
	c.EnableCompression = false // messages are small, and their bytes are cheaper than the CPU
	c.TCPTimeout = ioTimeout
	c.DeadNodeReclaimTime = reclaimAfter
	c.Delegate, c.Events, c.Conflict = (*delegate)(g), (*delegate)(g), (*delegate)(g)
	c.Logger = slog.NewLogLogger(levelHandler{g.cfg.Logger.Handler()}, slog.LevelDebug)
	list, err := memberlist.Create(c)
	if err != nil {
		wire.Shutdown()
		return fmt.Errorf("gossip: start: %w", err)
	}
	g.life.list = list
	firstJoin := make(chan struct{})
	g.wg.Go(func() { g.viewLoop(firstJoin) })
	g.wg.Go(func() { g.syncLoop(list) })
	g.wg.Go(g.routeLoop)
	g.wg.Go(func() { g.rejoinLoop(list, sync.OnceFunc(func() { close(firstJoin) })) })
	return nil
}

// Introduced is closed when Peers and Config.Changed reflect the first member list that this node has received after Start,
// or when no other member could be reached. Until then, Peers may wrongly report other members as down.
func (g *Gossip) Introduced() <-chan struct{} { return g.introduced }

// Leave tells the others that this node stops, so that they need not find out. It waits at
// most timeout for the word to go out. Afterwards only Close makes sense.
func (g *Gossip) Leave(timeout time.Duration) error {
	g.life.Lock()
	defer g.life.Unlock()
	g.stop() // memberlist must not be asked to update or join once it has left
	if g.life.list == nil || g.life.closed {
		return nil
	}
	// memberlist 0.7.0 panics, with its lock held, if it has lost sight of its own node.
	if !slices.ContainsFunc(g.life.list.Members(), func(n *memberlist.Node) bool { return n.Name == g.cfg.Self.UUID }) {
		return nil // then nobody waits for a word
	}
	return g.life.list.Leave(timeout)
}

// Close ends the gossip without a word to the others. It may wait for attempts under way to
// reach others, some seconds. It may be called again.
func (g *Gossip) Close() error {
	g.stop()
	g.life.Lock()
	defer g.life.Unlock()
	var err error
	if g.life.list != nil && !g.life.closed {
		err = g.life.list.Shutdown()
	}
	g.life.closed = true
	g.wg.Wait()
	return err
}

// Peers returns all members of the ring, this node among them, sorted by uuid. The slice is
// shared and never changes.
func (g *Gossip) Peers() []Peer { return *g.peers.Load() }

// SetRoster replaces the members of the ring. Peers has them when it returns, and those that memberlist knows already
// are alive.
func (g *Gossip) SetRoster(members []ring.Member) {
	g.setRoster(members)
	g.snapshot()
}

func (g *Gossip) setRoster(members []ring.Member) {
	g.mu.Lock()
	defer g.mu.Unlock()
	before := g.mu.roster
	g.mu.roster = slices.Clone(members)
	for _, m := range members {
		if _, known := g.mu.seen[m.UUID]; !known {
			g.mu.seen[m.UUID] = sighting{}
		}
	}
	for _, m := range before {
		if g.isMemberLocked(m.UUID) {
			continue
		}
		delete(g.mu.moved, m.UUID)
		if !g.mu.seen[m.UUID].alive {
			delete(g.mu.seen, m.UUID)
		}
	}
}

// isMemberLocked reports whether the ring has a member of that uuid.
func (g *Gossip) isMemberLocked(uuid string) bool {
	return slices.ContainsFunc(g.mu.roster, func(m ring.Member) bool { return m.UUID == uuid })
}

// Publish tells the others in the background that this node's documents or the state of its
// store have changed.
func (g *Gossip) Publish() {
	g.publish.Store(true)
	poke(g.view)
}

// PublishStorage calls Publish if the other members have heard another state of the store than the present one. A caller
// cannot tell that by polling the store, because any publication may have caught a short read-only period.
func (g *Gossip) PublishStorage() {
	down := g.cfg.StorageDown()
	if down != g.toldDown.Load() || slices.ContainsFunc(g.Peers(), func(p Peer) bool { return g.isSelf(p) && p.StorageDown != down }) {
		g.Publish()
	}
}

// poke leaves a token, unless one is there already: whoever takes that sees this change too.
func poke(token chan struct{}) {
	select {
	case token <- struct{}{}:
	default:
	}
}

// snapshot makes a new Peers of the ring's members and the sightings; it reports whether
// anything differs from the one before.
func (g *Gossip) snapshot() (changed bool) {
	// The later one must have what the earlier one had.
	g.snapping.Lock()
	defer g.snapping.Unlock()
	g.mu.Lock()
	peers := make([]Peer, 0, len(g.mu.roster))
	for _, m := range g.mu.roster {
		p := Peer{UUID: m.UUID, Name: m.Name, HTTP: m.HTTP, Peer: m.Peer, Zone: m.Zone}
		s := g.mu.seen[m.UUID]
		// What a member said last beats the ring document, which has its addresses of the first
		// day.
		if s.meta.Peer != "" {
			p.Peer = s.meta.Peer
		}
		if s.meta.HTTP != "" {
			p.HTTP = s.meta.HTTP
		}
		p.Alive, p.StorageDown, p.RingVersion, p.Life, p.Settings = s.alive, s.meta.Down, s.meta.Ring, s.meta.Life, s.meta.Settings
		p.Announced = s.meta.Capabilities
		peers = append(peers, p)
	}
	g.mu.Unlock()
	slices.SortFunc(peers, func(a, b Peer) int { return strings.Compare(a.UUID, b.UUID) })
	// Of itself this node knows more than gossip does, and sooner.
	if i := slices.IndexFunc(peers, g.isSelf); i >= 0 {
		p := &peers[i]
		p.HTTP, p.Peer = g.cfg.Self.HTTP, g.cfg.Self.Peer
		p.Alive, p.StorageDown, p.RingVersion, p.Settings = true, g.cfg.StorageDown(), g.cfg.RingVersion(), g.cfg.Settings
	}
	// Many sightings say nothing new. Each change makes a new view, and wakes the repair.
	if old := g.peers.Load(); old != nil && slices.Equal(*old, peers) {
		return false
	}
	g.peers.Store(&peers)
	return true
}

func (g *Gossip) isSelf(p Peer) bool { return p.UUID == g.cfg.Self.UUID }
