package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"cartwheel/gossip"
	"cartwheel/httpapi"
	"cartwheel/internal/base/certs"
	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/datadir"
	"cartwheel/internal/base/hostaddr"
	"cartwheel/internal/base/logdedup"
	"cartwheel/internal/base/pinned"
	"cartwheel/internal/base/tracing"
	"cartwheel/internal/base/worker"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/clocks"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/data/actors"
	"cartwheel/internal/data/cas"
	"cartwheel/internal/data/catchup"
	"cartwheel/internal/data/claims"
	"cartwheel/internal/data/feed"
	"cartwheel/internal/data/index"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/props/propsync"
	"cartwheel/internal/data/replica"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/monitor/stability"
	"cartwheel/internal/monitor/status"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/internal/repair/rebalance"
	"cartwheel/internal/repair/witness"
	"cartwheel/internal/server/admission"
	"cartwheel/internal/server/auth"
	"cartwheel/internal/server/httpserver"
	"cartwheel/internal/server/tlsmanager"
	"cartwheel/quorum"
	"cartwheel/storage"
)

// Node is one Cartwheel node. Create it with [New], and call [Node.Run] once.
//
// New creates all components, except for those in atomic pointers. These need a ring, and are nil
// until joinCluster has set them.
type Node struct {
	cfg         Config
	log         *slog.Logger
	logDedup    *logdedup.Handler // the handler of log, which suppresses repeated lines
	self        cluster.Node      // the identity and addresses that other nodes see
	incarnation uint64            // random ID of this process, and the run of its actors unless it continues earlier ones

	// Local storage (store.go, dataloss.go, witness.go, actors.go).
	dir          *datadir.Dir
	inventory    *datadir.Inventory // detects missing and stale metadata files
	store        *storage.Store
	storeDir     string        // the access path of the store's directory
	replicaStore *replicaStore // the store as repair and backups use it
	props        *props.Store  // bucket properties
	losses       *dataloss.Tracker
	witness      *witness.Witness
	actors       *actors.Service
	storeWasLost bool // the store had lost writes when this process started

	// Security (tls.go, auth.go, reload.go).
	tls      *tlsmanager.Manager
	certs    *certs.Store      // nil without certificates
	peerKeys *membership.Keys  // nil without certificates
	trust    *membership.Trust // checks the certificates of peers; nil without certificates
	authGate *auth.Gate        // checks the tokens of clients
	reload   reloadState

	// Communication between nodes (listen.go, names.go, rpc.go, clocks.go).
	names     *hostaddr.Cache
	transport *transport.Transport
	endpoints *rpc.Server // serves the requests of other nodes
	peers     rpc.Client  // sends requests to other nodes
	clocks    *clocks.Clock

	// Membership and the ring (join.go, membership.go, ring.go).
	bootstrapper      *membership.Bootstrapper
	reconfigurer      atomic.Pointer[membership.Reconfigurer]
	rebalanceProgress *rebalance.Reporter
	gossip            atomic.Pointer[gossip.Gossip]
	ringState         atomic.Pointer[ringState] // written under viewMu
	ringFetchSem      chan struct{}             // holds a token while a newer ring is being fetched

	// Catching up with the cluster's metadata (metadata.go).
	catchUpGate       *catchup.Gate // holds back client requests while the metadata may be stale
	newestRingVersion atomic.Uint64 // the highest version that a member has announced in a handshake
	fetchedLosses     atomic.Bool   // whether this process has fetched the data-loss reports from a member

	// The view of the cluster that requests use (view.go).
	view      atomic.Pointer[quorum.View]
	viewMu    sync.Mutex                  // serializes updates of view, and guards viewProps and breakers
	viewProps *props.Set                  // the bucket properties that view was built from
	breakers  map[string]*replica.Breaker // circuit breakers, by UUID of the peer

	// The request path, from the client to the replicas (api.go, requests.go).
	listener      *httpserver.Listener
	http          *httpserver.Server
	drainer       *httpserver.Drainer
	admission     *admission.Controller // nil if it is turned off
	api           *httpapi.API
	keyTasks      concurrent.Pool // runs the lines of batches, the reads of lists with values, and claims
	claims        *claims.Service
	coordinator   *quorum.Coordinator
	linearizable  *cas.Service
	localReplica  *replica.Local
	replicaServer *replica.Server // serves localReplica to other coordinators

	// Background repair (repair.go, reap.go).
	repair repair

	// Other services (features.go, scan.go, backup.go).
	workers  worker.Group
	propSync *propsync.Service
	ranges   *rangeService
	backups  *backupService
	feed     *feed.Service
	indexes  *index.Service

	// Monitoring (monitor.go, aged_keys.go, stability.go, metrics.go, tracing.go).
	monitor   *status.Monitor
	aged      agedKeys
	stability *stability.Tracker
	tracer    *tracing.Tracer // nil without a collector

	// Lifecycle (wiring.go, startup.go, lifecycle.go).
	wiring    wiring
	startup   startup
	awaitHTTP func() error            // waits until the HTTP server has stopped; nil until it has started
	used      atomic.Bool             // whether Run or Close has been called
	abort     context.CancelCauseFunc // ends Run without draining; nil until Run is called
	closeOnce sync.Once
	closeErr  error
}

// New opens the data directory, the store and the ports, and creates all components. The node
// handles no traffic until Run is called. If New fails, it releases everything, and its error is
// written for the operator. A node that is never run must be closed.
func New(cfg Config) (*Node, error) {
	return newNode(cfg, func(n *Node) error { return n.openStore(cfg.Storage.Progress) })
}

// Open is like [New], for a node under a supervisor. If the store is slow to open, the node serves /livez meanwhile, and responds to
// other requests with 503 until Run is called. Open calls report, which must not be nil, about once a second as long as the store
// makes progress. If ctx is canceled, Open stops at the next file, with an error that wraps the cause.
func Open(ctx context.Context, cfg Config, report func(status string)) (*Node, error) {
	return newNode(cfg, func(n *Node) error { return n.openStoreWithProgress(ctx, report) })
}

func newNode(cfg Config, openStore func(*Node) error) (*Node, error) {
	cfg = cfg.WithDefaults().withMemoryBudgets()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	n := &Node{cfg: cfg, logDedup: logdedup.NewHandler(cfg.Logger.Handler()), breakers: map[string]*replica.Breaker{}, ringFetchSem: make(chan struct{}, 1)}
	n.log = slog.New(pinned.NewLogHandler(n.logDedup)).With("node", cfg.Name)
	n.drainer = httpserver.NewDrainer(cfg.Drain, n.Ready, n.log)
	n.reload.cfg = cfg
	n.names = n.newNameCache()
	n.catchUpGate = wire(n, catchup.New(func() int64 { return n.transport.LatestLongPause() }))
	n.catchUpGate.RoundTrip = n.longestRoundTrip
	// The order matters, because each step uses the components of earlier steps.
	for _, open := range []func() error{
		// Security comes first, so that a wrong file is reported at once and leaves no data directory.
		n.openAuth, n.openCerts,
		// The store comes after the components that observe its commits and its corruption.
		n.openClocks, n.openDataDir, n.openDataLoss, n.openReapState, n.openRecovery, n.openRPC, n.openAntiEntropy, n.openWitness,
		n.openActors, n.openStability,
		func() error { return openStore(n) },
		// The network and membership.
		n.openPorts, n.openBootstrapper, n.openTrust,
		// The request path, repair and the other services, and finally the APIs that expose them.
		n.openTracer, n.openAdmission, n.openRequestPath, n.openRepair, n.openServices, n.openMonitor, n.addWorkers, n.openAPI,
		n.registerEndpoints, n.wiring.check,
	} {
		if err := open(); err != nil {
			return nil, errors.Join(datadir.ExplainOwnership(cfg.DataDir, pinned.RevealError(err)), n.Close())
		}
	}
	return n, nil
}

// openServices creates the services for bucket properties, listings, backups, indexes and change feeds.
func (n *Node) openServices() error {
	n.propSync = wire(n, &propsync.Service{
		Props: n.props, Gate: n.catchUpGate, Objects: n.store, View: n.clusterView, Gossip: n.gossip.Load, Call: n.peers.Call,
		CreateConsistentType: n.createConsistentType, OpenBuiltInType: n.openBuiltInType,
	})
	n.ranges = n.newRangeService()
	n.backups = n.newBackupService()
	n.indexes = n.newIndexService()
	n.feed = n.newFeedService()
	return nil
}

// Self returns the identity and addresses that this node announces to other nodes. The addresses
// have the ports that were actually bound.
func (n *Node) Self() cluster.Node { return n.self }

// Coordinator returns the coordinator of reads and writes.
func (n *Node) Coordinator() *quorum.Coordinator { return n.coordinator }

// Linearizable returns the service for linearizable keys.
func (n *Node) Linearizable() *cas.Service { return n.linearizable }

// Lister returns the service that lists the keys and buckets of the whole cluster.
func (n *Node) Lister() scan.Lister { return n.ranges }

// View returns the current view of the cluster, or nil before the node has joined.
func (n *Node) View() *quorum.View { return n.view.Load() }

// Ready returns nil if the node can serve object requests, or else the reason why it cannot. A node
// whose disk is full or hangs is ready, because it serves reads, and forwards the writes that it refuses.
func (n *Node) Ready() error {
	if n.view.Load() == nil {
		return fmt.Errorf("the node has not joined a cluster yet: %s%s", n.bootstrapper.WaitReason(), n.lastRefusalSuffix())
	}
	if err := n.checkRemoved(); err != nil {
		return err
	}
	return n.store.Failed()
}
