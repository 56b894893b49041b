package node

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"

	"cartwheel/antientropy"
	"cartwheel/gossip"
	"cartwheel/hintedhandoff"
	"cartwheel/httpapi"
	"cartwheel/internal/base/certs"
	"cartwheel/internal/base/datadir"
	"cartwheel/internal/base/logdedup"
	"cartwheel/internal/base/tracing"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/plan"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/data/catchup"
	"cartwheel/internal/data/listing"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/props/propsync"
	"cartwheel/internal/data/replica"
	"cartwheel/internal/monitor/status"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/internal/repair/rebalance"
	"cartwheel/internal/repair/recovery"
	"cartwheel/internal/repair/throttle"
	"cartwheel/internal/repair/transfer"
	"cartwheel/internal/server/auth"
	"cartwheel/internal/server/httpserver"
	"cartwheel/internal/server/tlsmanager"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
)

// Node is one node. Make it with New and Run it once.
type Node struct {
	cfg      Config
	log      *slog.Logger
	logDedup *logdedup.Handler // the handler of log
	self     cluster.Node      // what the others are told
	run      uint64            // names this process in dots

	// The disk.
	dir       *datadir.Dir
	inventory *datadir.Inventory
	losses    *dataloss.Tracker
	props     *props.Store
	copies    *copies
	store     *storage.Store

	// Whom the node trusts.
	certs   *certs.Store // nil without certificates
	tls     *tlsmanager.Manager
	reloads reloads

	// The others.
	transport   *transport.Transport
	endpoints   *rpc.Server       // serves the requests of other nodes
	peers       rpc.Client        // sends requests to other nodes
	keys        *membership.Keys  // nil without certificates
	trust       *membership.Trust // nil without certificates
	former      *membership.Former
	changer     atomic.Pointer[membership.Changer] // nil before the ring is known
	gossip      atomic.Pointer[gossip.Gossip]      // nil before the ring is known
	view        atomic.Pointer[quorum.View]        // nil before the ring is known
	breakers    map[string]*replica.Breaker        // by uuid of the peer
	viewing     sync.Mutex                         // held while the view is made anew; guards viewed and breakers
	rings       atomic.Pointer[rings]              // that this node serves by; nil before the ring is known
	catching    chan struct{}                      // has a token while a newer ring is fetched
	catchUpGate *catchup.Gate
	progress    *rebalance.Reporter
	viewed      *props.Set // of the present view; nil before the ring is known

	// The road of a request.
	listener *httpserver.Listener
	http     *httpserver.Server
	drainer  *httpserver.Drainer
	gate     *auth.Gate
	api      *httpapi.API
	coord    *quorum.Coordinator
	local    *replica.Local
	server   *replica.Server

	// Beside the road.
	features      features
	repair        repair
	lists         *lists
	replicaStates *listing.StateService
	propSync      *propsync.Service
	backups       *backups
	tracer        *tracing.Tracer // nil without a collector

	monitor *status.Monitor

	newestRing    atomic.Uint64 // the highest ring version that a member has announced in a handshake
	fetchedLosses atomic.Bool   // this process has fetched the record of data loss from a member

	used     atomic.Bool // run or closed
	closing  sync.Once
	closeErr error
}

// New takes everything that the node needs and starts none of its traffic. The error is a
// sentence for the operator; then nothing is held. A node that is not run must be closed.
func New(cfg Config) (*Node, error) {
	cfg = cfg.WithDefaults().withBudgets()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	n := &Node{cfg: cfg, logDedup: logdedup.NewHandler(cfg.Logger.Handler()), breakers: map[string]*replica.Breaker{}, catching: make(chan struct{}, 1)}
	n.log = slog.New(n.logDedup).With("node", cfg.Name)
	n.drainer = httpserver.NewDrainer(cfg.Drain, n.Ready, n.log)
	n.reloads.cfg, n.catchUpGate = cfg, catchup.New()
	// Each step uses what those before it have made. What comes in from outside waits for Run.
	for _, open := range []func() error{
		n.openAccess,                                                                                // first: a typo should not wait for the store
		n.openCerts,                                                                                 // first, so that wrong files leave no data directory
		n.openDir, n.openLosses, n.openLedger, n.openRecovery, n.openRPC, n.openKeeper, n.openStore, // the disk
		n.openPorts, n.openFormer, n.openTrust, // the others
		n.openTraces, n.openRoad, n.openRepair, n.openServices, n.openMonitor, n.installFeatures, n.openAPI, // the requests, and what keeps copies where they belong
		n.registerEndpoints,
	} {
		if err := open(); err != nil {
			return nil, errors.Join(datadir.ExplainOwnership(cfg.DataDir, err), n.Close())
		}
	}
	return n, nil
}

// openDir opens the data directory, which says who this node is, and the bucket properties, which say how many copies
// there are of a key.
func (n *Node) openDir() (err error) {
	if n.dir, err = datadir.Open(n.cfg.DataDir); err != nil {
		return err
	}
	n.inventory, err = datadir.OpenInventory(n.dir, datadir.InventoryConfig{
		// The other metadata files are checked against the store, or can be rebuilt.
		Tracked:  []string{props.SnapshotFile, props.LogFile, recovery.StateFile, lossFile},
		RingFile: membership.RingFile, Logger: n.log,
		DecodeRing: func(data []byte) (string, uint64, error) {
			doc, err := ring.DecodeDocument(data)
			return doc.Cluster, doc.Version, err
		},
	})
	if err != nil {
		return err
	}
	var life [8]byte
	rand.Read(life[:]) // never fails
	// Never 0: no clock has a run 0.
	n.run = binary.BigEndian.Uint64(life[:]) | 1
	// Client requests read the properties before the ring is known. Only the ring has the cluster's n, so join reopens them.
	n.props, err = props.OpenStore(props.StoreConfig{
		Files: n.inventory, Node: n.dir.Node(), OnChange: n.propsChanged,
		Defaults: props.Defaults{AllowMult: !n.cfg.NoDefaultSiblings, N: n.cfg.N},
	})
	return err
}

// openKeeper makes what has to know of every commit, before the store makes the first.
func (n *Node) openKeeper() (err error) {
	r := &n.repair
	r.throttle = throttle.New(n.cfg.Pace)
	// Revalidation waits for all objects in flight, so a throttled transfer would block it.
	r.throttle.AbandonIf(r.recovery.CheckStore)
	r.sender = transfer.NewSender(transfer.SenderConfig{Call: n.peers.Call, Version: n.ringVersion, Wait: r.throttle.Move})
	n.copies = &copies{repair: r}
	c := n.cfg.AntiEntropy
	c.Grace = &r.grace
	c.View, c.N, c.Run, c.Store, c.Fenced = n.cluster, n.props.NVal, n.run, n.copies, n.copies.fenced
	c.LowOnSpace = n.copies.lowOnSpace
	c.Call, c.Sender, c.Throttle, c.UnsureChanged, c.Logger = n.peers.Call, r.sender, r.throttle, r.recovery.SaveRecovering, n.log
	if r.keeper, err = antientropy.New(c); err != nil {
		return err
	}
	r.recovery.Attach(r.keeper)
	return nil
}

// openStore opens the objects.
func (n *Node) openStore() error {
	c := n.cfg.Storage
	c.Dir, c.Durability, c.Run, c.Logger = filepath.Join(n.dir.Path(), "objects"), n.cfg.Durability, n.run, n.log
	c.Observers = append(n.repair.storeObservers(), n.corruptionObserver())
	if n.hasRealDisk() {
		c.ReleaseSpace = n.dir.ReleaseBallast
	}
	if err := n.openObjects(c); err != nil {
		return err
	}
	n.copies.store, n.repair.reaper = n.store, n.newReaper()
	return n.loadCensus()
}

// openPorts takes the ports of peers and clients. From then on the node knows its own addresses.
func (n *Node) openPorts() (err error) {
	c := transport.Config{
		Network: n.cfg.Network, Listen: n.cfg.Peer, Advertise: advertised(n.cfg.Advertise, n.cfg.Peer), Node: n.dir.Node(),
		Position: n.position, Heard: n.heard, Trust: n.peerTrust(), Logger: n.log,
		MaxAnswerBytes: n.cfg.budgets().PeerAnswers,
	}
	n.endpoints.Configure(&c)
	if n.transport, err = transport.New(c); err != nil {
		return err
	}
	n.peers.Transport = n.transport
	ln, err := n.cfg.Network.Listen(n.cfg.HTTP)
	if err != nil {
		return fmt.Errorf("cannot listen on the HTTP address: %w; check --http, and that no other process uses the port", err)
	}
	n.listener = httpserver.NewListener(ln, n.cfg.maxConns())
	n.listener.SocketBuffer = n.cfg.budgets().SocketBuffer
	n.tls.Attach(n.listener)
	n.warnOfLoopback("--peer", n.cfg.Peer, n.transport.Addr())
	n.warnOfLoopback("--http", n.cfg.HTTP, ln.Addr())
	n.self = cluster.Node{
		UUID: n.dir.Node(), Name: n.cfg.Name, Zone: n.cfg.Zone, Weight: n.cfg.Weight,
		HTTP: advertised(n.cfg.httpHost(), n.listener.Addr().String()),
		Peer: advertised(n.cfg.Advertise, n.transport.Addr().String()),
	}
	return nil
}

// openFormer makes what finds the ring. The rest of what needs the ring is made by [Node.join].
func (n *Node) openFormer() (err error) {
	n.former, err = membership.NewFormer(membership.FormConfig{
		Self: n.self, Life: n.run, Seeds: n.cfg.Join, Moved: gossip.LastAddresses(n.dir), Expect: n.cfg.Expect,
		Replace: n.cfg.Replace, Staged: n.cfg.Staged, Disk: func() plan.Disk { return rebalance.DiskUsage(n.store) }, Partitions: n.cfg.Partitions, N: n.cfg.N, Tokens: ring.DefaultTokens,
		Cluster: n.certs.Identity().Cluster, Store: n.inventory, Call: n.peers.CallAddr, Lookup: n.cfg.Lookup, Logger: n.log,
		Loopback: n.loopbackOnly(), CheckDir: n.dir.CheckPath,
	})
	if err == nil {
		n.former.Chain().BeforeSkip = n.missedRings
	}
	return err
}

// openRoad makes what a request passes between the API and the stores of its replicas.
func (n *Node) openRoad() error {
	n.local = replica.NewLocal(n.repair.recovery.WrapStore(n.store), n.cfg.Durability == storage.Fsync, n.repair.recovery.IsUnavailable)
	c := n.cfg.Quorum
	c.Missed, c.Grace, c.Trace = n.repair.keeper.MarkDirty, &n.repair.grace, n.tracedView
	n.coord = quorum.New(c, n.view.Load)
	n.server = replica.NewServer(n.local, n.coord, n.view.Load)
	return nil
}

// openRepair makes the other parts that bring copies to where they belong.
func (n *Node) openRepair() error {
	r := &n.repair
	r.receiver = transfer.NewReceiver(transfer.ReceiverConfig{
		View: n.cluster, Store: n.copies, Pause: r.throttle.Pause, MaxBytes: n.cfg.budgets().Transfers,
	})
	c := n.cfg.Handoff
	c.View, c.N, c.Store, c.Sender, c.Merge = n.cluster, n.props.NVal, hints{n.store, &r.passed}, r.sender, r.recovery.WrapHintMerge(n.copies.Merge)
	c.Missed, c.Grace, c.Logger = r.keeper.MarkDirty, &r.grace, n.log
	r.handoff = hintedhandoff.New(c)
	n.openCleanup()
	r.scrubber = antientropy.NewScrubService(r.keeper, n.store, n.dir, func() int { return len(n.losses.Unacknowledged()) })
	n.progress = n.newProgressReporter()
	return nil
}

// openServices creates the services for bucket properties, listings and backups.
func (n *Node) openServices() error {
	n.propSync = &propsync.Service{
		Props: n.props, Gate: n.catchUpGate, Objects: n.store, View: n.cluster, Gossip: n.gossip.Load, Call: n.peers.Call,
	}
	n.replicaStates = n.newReplicaStates()
	n.lists = n.newLists()
	n.backups = n.newBackups()
	return nil
}

// openAPI makes what clients see.
func (n *Node) openAPI() (err error) {
	b := n.cfg.budgets()
	n.api, err = httpapi.New(httpapi.Config{
		Background:  &httpapi.Background{Coordinator: n.coord, Wait: n.repair.throttle.Wait},
		Coordinator: timed{n.coord, n.repair.throttle}, Changes: (*changes)(n), Properties: n.propSync, Node: (*apiNode)(n), Lister: n.lists, Guard: n.guard(), Logger: n.log,
		Version: n.cfg.Version, Durability: n.cfg.Durability.String(), PlainContexts: n.needsPlainContexts,
		Reaper: n.repair.reaper, Backups: n.backups, Scrub: n.repair.scrubber.CollectReports, DataLoss: n.losses, Tracer: n.tracer,
		Groups: n.features.routes, Access: n.gate, ClientName: n.certs.ClientName, Collector: n.monitor.Collector(),
		Memory: n.cfg.Memory, MaxBodies: b.Bodies, MaxAnswers: b.Answers, MaxBatches: int64(b.Batches),
	})
	if err != nil {
		return err
	}
	n.http = httpserver.New(n.drainer.Wrap(n.api), httpserver.Config{NoLeanRoad: n.cfg.NoLeanHTTP, HeaderMemory: b.Headers, Logger: n.log})
	return nil
}

// advertised returns a listening address with the host that others reach it at, or "" if it
// has no port yet.
func advertised(host, addr string) string {
	_, port, err := net.SplitHostPort(addr)
	if err != nil || port == "0" {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// Self returns what this node tells the others about itself, with the ports it really has.
func (n *Node) Self() cluster.Node { return n.self }

// Coordinator returns the node's coordinator.
func (n *Node) Coordinator() *quorum.Coordinator { return n.coord }

// Lister lists keys and buckets of the whole cluster, as the node's clients get them.
func (n *Node) Lister() listing.Lister { return n.lists }

// View returns the present view of the cluster, nil before the ring is known.
func (n *Node) View() *quorum.View { return n.view.Load() }

// Ready returns why the node cannot serve object requests now, nil if it can. A node with a full disk is ready:
// it serves reads and deletes, and forwards other writes.
func (n *Node) Ready() error {
	if n.view.Load() == nil {
		return fmt.Errorf("the node has not joined a cluster yet: %s%s", n.former.Waiting(), n.lastRefusal())
	}
	return n.store.Failed()
}
