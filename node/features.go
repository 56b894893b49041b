package node

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"cartwheel/internal/base/metric"
	"cartwheel/internal/base/worker"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/server/web"
)

// installFeatures connects the components to the node. A new feature needs one line here, such as
//
//	n.install(counter.New(counter.Config{View: n.clusterView, Call: n.peers.Call, Store: n.store}))
//
// The store, the ports and the coordinator are open at this point, but the ring is not known yet.
// Workers start in this order once the node has joined the ring.
func (n *Node) installFeatures() error {
	n.install(n.repair.antiEntropy)
	n.install(n.repair.handoff)
	n.install(n.repair.cleanup)
	n.install(n.repair.cleanupPeers)
	n.install(n.repair.reaper)
	if n.peerKeys != nil {
		n.install(n.peerKeys.Worker(func() { n.gossip.Load().Publish() }, n.log))
	}
	n.install(n.losses)
	n.install(n.catchUpGate.Worker(n.fetchMetadata))
	n.install(n.repair.scrubber)
	n.install(worker.Worker{Name: "membership", Run: n.runMembershipChanges})
	n.install(n.monitor)
	n.install(worker.Worker{Name: "housekeeping", Run: worker.Every(time.Second, n.runHousekeeping)})
	n.install(n.monitor.Collector())
	n.install(n.bootstrapper)
	n.install(n.propSync)
	n.install(n.linearizable)
	n.install(n.lists)
	n.install(n.replicaStates)
	n.install(n.backups)
	n.install(n.indexes)
	n.install(n.feed)
	n.install(n.tls)
	return nil
}

// A component plugs into a node by implementing any of these interfaces.
type (
	// routeProvider serves HTTP requests, with the method RegisterRoutes.
	routeProvider = web.Group
	// endpointProvider serves requests from other nodes.
	endpointProvider interface{ Register(*rpc.Server) }
	// workerProvider has a background job.
	workerProvider interface{ Worker() worker.Worker }
	// workersProvider has several background jobs.
	workersProvider interface{ Workers() []worker.Worker }
	// metricsProvider has metrics that do not belong to a background job.
	metricsProvider interface{ Metrics() []metric.Sample }
)

// features holds what the installed components have contributed.
type features struct {
	routes  []web.Group
	workers worker.Group
	metrics []metricsProvider
}

// install registers everything that a component provides. The component may also be a plain
// worker.Worker. install panics if the component provides nothing, or if one of its methods has the
// wrong signature, because both are programming errors.
func (n *Node) install(component any) {
	if err := checkSignatures(component); err != nil {
		panic(fmt.Sprintf("node: %v", err))
	}
	f, installed := &n.features, false
	if c, ok := component.(routeProvider); ok {
		f.routes, installed = append(f.routes, c), true
	}
	if c, ok := component.(endpointProvider); ok {
		c.Register(n.endpoints)
		installed = true
	}
	if c, ok := component.(metricsProvider); ok {
		f.metrics, installed = append(f.metrics, c), true
	}
	var workers []worker.Worker
	if c, ok := component.(worker.Worker); ok {
		workers = append(workers, c)
	}
	if c, ok := component.(workerProvider); ok {
		workers = append(workers, c.Worker())
	}
	if c, ok := component.(workersProvider); ok {
		workers = append(workers, c.Workers()...)
	}
	for _, w := range workers {
		f.workers.Add(w)
	}
	if !installed && len(workers) == 0 {
		panic(fmt.Sprintf("node: %T provides nothing to install", component))
	}
}

// checkSignatures returns an error if a component has a method with the name that a provider
// interface requires, but does not implement that interface. install would skip such a method.
func checkSignatures(component any) error {
	t := reflect.TypeOf(component)
	if t.Kind() != reflect.Pointer {
		t = reflect.PointerTo(t) // also finds the methods that have a pointer receiver
	}
	found := func(_ reflect.Method, ok bool) bool { return ok }
	// The names must be constants, or the linker keeps every exported method in the binary.
	var want string
	switch {
	case found(t.MethodByName("RegisterRoutes")) && !implements[routeProvider](component):
		want = "RegisterRoutes(*web.Router)"
	case found(t.MethodByName("Register")) && !implements[endpointProvider](component):
		want = "Register(*rpc.Server)"
	case found(t.MethodByName("Worker")) && !implements[workerProvider](component):
		want = "Worker() worker.Worker"
	case found(t.MethodByName("Workers")) && !implements[workersProvider](component):
		want = "Workers() []worker.Worker"
	case found(t.MethodByName("Metrics")) && !implements[metricsProvider](component):
		want = "Metrics() []metric.Sample"
	default:
		return nil
	}
	return fmt.Errorf("cannot install %T: declare its method as %s, and pass a pointer if the method has a pointer receiver", component, want)
}

func implements[Provider any](component any) bool {
	_, ok := component.(Provider)
	return ok
}

// componentSamples returns the metrics of the installed components, and of rejected peer connections.
func (n *Node) componentSamples() []metric.Sample {
	samples := slices.Concat(n.features.workers.Metrics(), membership.RefusalMetrics(n.transport))
	for _, c := range n.features.metrics {
		samples = append(samples, c.Metrics()...)
	}
	return samples
}
