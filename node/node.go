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

// Node is one Cartwheel node. Create it with [New], and call [Node.Run] once.
type Node struct {
	cfg         Config
	log         *slog.Logger
	logDedup    *logdedup.Handler // the handler of log
	self        cluster.Node      // the identity and addresses that other nodes see
	incarnation uint64            // random ID of this process, which its dots contain

	// The disk.
	dir          *datadir.Dir
	inventory    *datadir.Inventory
	losses       *dataloss.Tracker
	props        *props.Store
	replicaStore *replicaStore
	store        *storage.Store

	// Whom the node trusts.
	certs  *certs.Store // nil without certificates
	tls    *tlsmanager.Manager
	reload reloadState

	// The others.
	transport         *transport.Transport
	endpoints         *rpc.Server       // serves the requests of other nodes
	peers             rpc.Client        // sends requests to other nodes
	peerKeys          *membership.Keys  // nil without certificates
	trust             *membership.Trust // nil without certificates
	bootstrapper      *membership.Former
	reconfigurer      atomic.Pointer[membership.Changer] // nil before the ring is known
	gossip            atomic.Pointer[gossip.Gossip]      // nil before the ring is known
	view              atomic.Pointer[quorum.View]        // nil before the ring is known
	breakers          map[string]*replica.Breaker        // by uuid of the peer
	viewMu            sync.Mutex                         // held while the view is made anew; guards viewed and breakers
	ringState         atomic.Pointer[ringState]          // that this node serves by; nil before the ring is known
	ringFetchSem      chan struct{}                      // has a token while a newer ring is fetched
	catchUpGate       *catchup.Gate
	rebalanceProgress *rebalance.Reporter
	viewProps         *props.Set // of the present view; nil before the ring is known

	// The road of a request.
	listener      *httpserver.Listener
	http          *httpserver.Server
	drainer       *httpserver.Drainer
	authGate      *auth.Gate
	api           *httpapi.API
	coordinator   *quorum.Coordinator
	localReplica  *replica.Local
	replicaServer *replica.Server

	// Beside the road.
	features      features
	repair        repair
	lists         *listService
	replicaStates *listing.StateService
	propSync      *propsync.Service
	backups       *backupService
	tracer        *tracing.Tracer // nil without a collector

	monitor *status.Monitor

	newestRingVersion atomic.Uint64 // the highest ring version that a member has announced in a handshake
	fetchedLosses     atomic.Bool   // this process has fetched the record of data loss from a member

	used      atomic.Bool // run or closed
	closeOnce sync.Once
	closeErr  error
}

// New opens the data directory, the store and the ports, and creates all components. The node
// handles no traffic until Run is called. If New fails, it releases everything, and its error is
// written for the operator. A node that is never run must be closed.
func New(cfg Config) (*Node, error) {
	cfg = cfg.WithDefaults().withMemoryBudgets()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	n := &Node{cfg: cfg, logDedup: logdedup.NewHandler(cfg.Logger.Handler()), breakers: map[string]*replica.Breaker{}, ringFetchSem: make(chan struct{}, 1)}
	n.log = slog.New(n.logDedup).With("node", cfg.Name)
	n.drainer = httpserver.NewDrainer(cfg.Drain, n.Ready, n.log)
	n.reload.cfg, n.catchUpGate = cfg, catchup.New()
	// The order matters, because each step uses the components of earlier steps.
	for _, open := range []func() error{
		n.openAuth,                                                                                                // first: a typo should not wait for the store
		n.openCerts,                                                                                               // first, so that wrong files leave no data directory
		n.openDataDir, n.openDataLoss, n.openReapState, n.openRecovery, n.openRPC, n.openAntiEntropy, n.openStore, // the disk
		n.openPorts, n.openBootstrapper, n.openTrust, // the others
		n.openTracer, n.openRequestPath, n.openRepair, n.openServices, n.openMonitor, n.installFeatures, n.openAPI, // the requests, and what keeps copies where they belong
		n.registerEndpoints,
	} {
		if err := open(); err != nil {
			return nil, errors.Join(datadir.ExplainOwnership(cfg.DataDir, err), n.Close())
		}
	}
	return n, nil
}

// openDataDir opens the data directory, which holds the node's identity, and loads the bucket
// properties. It also chooses the incarnation of this process.
func (n *Node) openDataDir() (err error) {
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
	var random [8]byte
	rand.Read(random[:]) // never fails
	// Set the lowest bit, because 0 is not a valid incarnation in a vector clock.
	n.incarnation = binary.BigEndian.Uint64(random[:]) | 1
	// Client requests read the properties before the ring is known. Only the ring has the cluster's
	// default n_val, so joinCluster reopens them.
	n.props, err = props.OpenStore(props.StoreConfig{
		Files: n.inventory, Node: n.dir.Node(), OnChange: n.onPropsChanged,
		Defaults: props.Defaults{AllowMult: !n.cfg.NoDefaultSiblings, N: n.cfg.N},
	})
	return err
}

// openAntiEntropy creates anti-entropy, with the throttle and the sender that all repair shares. It
// must run before the store opens, because the Merkle trees have to observe every commit.
func (n *Node) openAntiEntropy() (err error) {
	r := &n.repair
	r.throttle = throttle.New(n.cfg.Pace)
	// Revalidation waits for all objects in flight, so a throttled transfer would block it.
	r.throttle.AbandonIf(r.recovery.CheckStore)
	r.sender = transfer.NewSender(transfer.SenderConfig{Call: n.peers.Call, Version: n.ringVersion, Wait: r.throttle.Move})
	n.replicaStore = &replicaStore{repair: r}
	c := n.cfg.AntiEntropy
	c.Grace = &r.grace
	c.View, c.N, c.Run, c.Store, c.Fenced = n.clusterView, n.props.NVal, n.incarnation, n.replicaStore, n.replicaStore.readOnlyErr
	c.LowOnSpace = n.replicaStore.isLowOnSpace
	c.Call, c.Sender, c.Throttle, c.UnsureChanged, c.Logger = n.peers.Call, r.sender, r.throttle, r.recovery.SaveRecovering, n.log
	if r.antiEntropy, err = antientropy.New(c); err != nil {
		return err
	}
	r.recovery.Attach(r.antiEntropy)
	return nil
}

// openStore opens the object store with its observers, and creates the reaper.
func (n *Node) openStore() error {
	c := n.cfg.Storage
	c.Dir, c.Durability, c.Run, c.Logger = filepath.Join(n.dir.Path(), "objects"), n.cfg.Durability, n.incarnation, n.log
	c.Observers = append(n.repair.storeObservers(), n.corruptionObserver())
	if n.hasRealDisk() {
		c.ReleaseSpace = n.dir.ReleaseBallast
	}
	if err := n.openAndCheckStore(c); err != nil {
		return err
	}
	n.replicaStore.store, n.repair.reaper = n.store, n.newReaper()
	return n.loadReapCounts()
}

// openPorts listens on the peer port and the HTTP port, and sets n.self from the bound addresses.
func (n *Node) openPorts() (err error) {
	c := transport.Config{
		Network: n.cfg.Network, Listen: n.cfg.Peer, Advertise: advertisedAddr(n.cfg.Advertise, n.cfg.Peer), Node: n.dir.Node(),
		Position: n.handshakePosition, Heard: n.onHandshake, Trust: n.newPeerTrust(), Logger: n.log,
		MaxAnswerBytes: n.cfg.memoryBudgets().PeerAnswers,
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
	n.listener.SocketBuffer = n.cfg.memoryBudgets().SocketBuffer
	n.tls.Attach(n.listener)
	n.warnIfLoopback("--peer", n.cfg.Peer, n.transport.Addr())
	n.warnIfLoopback("--http", n.cfg.HTTP, ln.Addr())
	n.self = cluster.Node{
		UUID: n.dir.Node(), Name: n.cfg.Name, Zone: n.cfg.Zone, Weight: n.cfg.Weight,
		HTTP: advertisedAddr(n.cfg.httpHost(), n.listener.Addr().String()),
		Peer: advertisedAddr(n.cfg.Advertise, n.transport.Addr().String()),
	}
	return nil
}

// openBootstrapper creates the component that loads, bootstraps or joins the ring. The components
// that need a ring are created later, by joinCluster.
func (n *Node) openBootstrapper() (err error) {
	n.bootstrapper, err = membership.NewFormer(membership.FormConfig{
		Self: n.self, Life: n.incarnation, Seeds: n.cfg.Join, Moved: gossip.LastAddresses(n.dir), Expect: n.cfg.Expect,
		Replace: n.cfg.Replace, Staged: n.cfg.Staged, Disk: func() plan.Disk { return rebalance.DiskUsage(n.store) }, Partitions: n.cfg.Partitions, N: n.cfg.N, Tokens: ring.DefaultTokens,
		Cluster: n.certs.Identity().Cluster, Store: n.inventory, Call: n.peers.CallAddr, Lookup: n.cfg.Lookup, Logger: n.log,
		Loopback: n.loopbackPeerAddr(), CheckDir: n.dir.CheckPath,
	})
	if err == nil {
		n.bootstrapper.Chain().BeforeSkip = n.onMissedRings
	}
	return err
}

// openRequestPath creates the coordinator, the local replica, and the server for the replica
// requests of peers.
func (n *Node) openRequestPath() error {
	n.localReplica = replica.NewLocal(n.repair.recovery.WrapStore(n.store), n.cfg.Durability == storage.Fsync, n.repair.recovery.IsUnavailable)
	c := n.cfg.Quorum
	c.Missed, c.Grace, c.Trace = n.repair.antiEntropy.MarkDirty, &n.repair.grace, n.tracedView
	n.coordinator = quorum.New(c, n.view.Load)
	n.replicaServer = replica.NewServer(n.localReplica, n.coordinator, n.view.Load)
	return nil
}

// openRepair creates the repair components that need an open store: the receiver of transfers,
// hinted handoff, the cleanup of misplaced records, the scrubber, and the progress reporter of
// rebalancing.
func (n *Node) openRepair() error {
	r := &n.repair
	r.receiver = transfer.NewReceiver(transfer.ReceiverConfig{
		View: n.clusterView, Store: n.replicaStore, Pause: r.throttle.Pause, MaxBytes: n.cfg.memoryBudgets().Transfers,
	})
	c := n.cfg.Handoff
	c.View, c.N, c.Store, c.Sender, c.Merge = n.clusterView, n.props.NVal, hintStore{n.store, &r.drops}, r.sender, r.recovery.WrapHintMerge(n.replicaStore.Merge)
	c.Missed, c.Grace, c.Logger = r.antiEntropy.MarkDirty, &r.grace, n.log
	r.handoff = hintedhandoff.New(c)
	n.openCleanup()
	r.scrubber = antientropy.NewScrubService(r.antiEntropy, n.store, n.dir, func() int { return len(n.losses.Unacknowledged()) })
	n.rebalanceProgress = n.newProgressReporter()
	return nil
}

// openServices creates the services for bucket properties, listings and backups.
func (n *Node) openServices() error {
	n.propSync = &propsync.Service{
		Props: n.props, Gate: n.catchUpGate, Objects: n.store, View: n.clusterView, Gossip: n.gossip.Load, Call: n.peers.Call,
	}
	n.replicaStates = n.newReplicaStates()
	n.lists = n.newListService()
	n.backups = n.newBackupService()
	return nil
}

// openAPI creates the HTTP API and its server.
func (n *Node) openAPI() (err error) {
	b := n.cfg.memoryBudgets()
	n.api, err = httpapi.New(httpapi.Config{
		Background:  &httpapi.Background{Coordinator: n.coordinator, Wait: n.repair.throttle.Wait},
		Coordinator: timedCoordinator{n.coordinator, n.repair.throttle}, Changes: (*membershipAPI)(n), Properties: n.propSync, Node: (*apiNode)(n), Lister: n.lists, Guard: n.browserGuard(), Logger: n.log,
		Version: n.cfg.Version, Durability: n.cfg.Durability.String(), PlainContexts: n.needsPlainContexts,
		Reaper: n.repair.reaper, Backups: n.backups, Scrub: n.repair.scrubber.CollectReports, DataLoss: n.losses, Tracer: n.tracer,
		Groups: n.features.routes, Access: n.authGate, ClientName: n.certs.ClientName, Collector: n.monitor.Collector(),
		Memory: n.cfg.Memory, MaxBodies: b.Bodies, MaxAnswers: b.Answers, MaxBatches: int64(b.Batches),
	})
	if err != nil {
		return err
	}
	n.http = httpserver.New(n.drainer.Wrap(n.api), httpserver.Config{NoLeanRoad: n.cfg.NoLeanHTTP, HeaderMemory: b.Headers, Logger: n.log})
	return nil
}

// advertisedAddr joins host with the port of the listen address addr. It returns "" if addr is
// malformed or its port is still 0.
func advertisedAddr(host, addr string) string {
	_, port, err := net.SplitHostPort(addr)
	if err != nil || port == "0" {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// Self returns the identity and addresses that this node announces to other nodes. The addresses
// have the ports that were actually bound.
func (n *Node) Self() cluster.Node { return n.self }

// Coordinator returns the coordinator of reads and writes.
func (n *Node) Coordinator() *quorum.Coordinator { return n.coordinator }

// Lister returns the service that lists the keys and buckets of the whole cluster.
func (n *Node) Lister() listing.Lister { return n.lists }

// View returns the current view of the cluster, or nil before the node has joined.
func (n *Node) View() *quorum.View { return n.view.Load() }

// Ready returns nil if the node can serve object requests, or else the reason why it cannot. A node
// with a full disk is ready, because it serves reads and deletes, and forwards other writes.
func (n *Node) Ready() error {
	if n.view.Load() == nil {
		return fmt.Errorf("the node has not joined a cluster yet: %s%s", n.bootstrapper.Waiting(), n.lastRefusalSuffix())
	}
	return n.store.Failed()
}
