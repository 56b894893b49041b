package antientropy

import (
	"context"
	"fmt"

	"cartwheel/internal/cluster"
	"cartwheel/internal/repair/throttle"
)

// If this node lacks much of a partition, a repair gathers the objects of the missing keys from many
// pages, and the store writes them as one table. This changes only the cost: the repair succeeds
// when every object is durable, whether it was ingested or merged.

// IngestStore is a [Store] that can write many missing objects at once.
type IngestStore interface {
	Store
	// CanIngest reports whether it is worth gathering objects for Ingest. It must not block.
	CanIngest() bool
	// Ingest stores items of one partition, which are in ascending order of name, as if by Merge. It
	// blocks until they are durable, and returns the items that the caller must merge instead.
	Ingest(ctx context.Context, items []cluster.Item) (rest []cluster.Item, err error)
}

const (
	// A repair gathers objects if this node lacks at least one in minMissingDivisor of the peer's keys.
	// For fewer keys, the store would rewrite more of its own tables than merges do.
	minMissingDivisor = 5
	// A store keeps larger objects in files of their own, so they are merged as they arrive.
	maxGatheredObjectBytes = 64 << 10
	// gatheredItemBytes is the memory of a decoded item, apart from its name and its encoded object.
	gatheredItemBytes = 256
)

// gathered holds objects that the store has yet to ingest.
type gathered struct {
	store IngestStore // nil if the repair merges every object
	items []cluster.Item
	bytes int64
	// responseBytes is the size of the latest response with objects, until bytes includes it. A decoded
	// value keeps its whole response in memory.
	responseBytes int
}

// lacksManyKeys reports whether this node had far fewer keys than the peer when the roots were compared.
func (c *comparison) lacksManyKeys() bool {
	return c.localCount < c.peerCount-c.peerCount/minMissingDivisor
}

// startGathering makes the repair gather the objects of missing keys, if that is worth it. The
// following differences must come in ascending order of name, and storeGathered must end them.
func (r *treeRepair) startGathering() {
	if r.c.lacksManyKeys() {
		r.gathered.store = r.ingestStore()
	}
}

// ingestStore returns the node's store if it can ingest now, and otherwise nil.
func (r *treeRepair) ingestStore() IngestStore {
	store, ok := r.session.manager.cfg.Store.(IngestStore)
	if !ok || !store.CanIngest() {
		return nil
	}
	return store
}

// wants reports whether the peer's object of a difference should be gathered instead of merged.
func (g *gathered) wants(d *difference) bool {
	isMissing := d.local.digest == 0
	return g.store != nil && isMissing && d.remote.object.Size() < maxGatheredObjectBytes
}

// notePage records the size of the objects in the peer's latest page.
func (g *gathered) notePage(p page) {
	g.responseBytes = 0
	for i := range p.entries {
		g.responseBytes += p.entries[i].object.Size()
	}
}

// gather waits for the throttle, and keeps items for later. It stores all gathered items when they
// have reached Config.IngestBytes.
func (r *treeRepair) gather(ctx context.Context, items []cluster.Item) error {
	if len(items) == 0 {
		return nil
	}

	cfg := &r.session.manager.cfg
	size := objectBytes(items)
	if err := cfg.Throttle.Move(ctx, throttle.Cost(len(items), size)); err != nil {
		return err
	}

	g := &r.gathered
	g.items = append(g.items, items...)
	g.bytes += int64(max(size, g.responseBytes))
	g.responseBytes = 0
	for i := range items {
		g.bytes += int64(len(items[i].Name) + gatheredItemBytes)
	}
	r.c.local.gatheredKeys.Add(int64(len(items)))

	if g.bytes < cfg.IngestBytes {
		return nil
	}
	return r.storeGathered()
}

// storeGathered makes the gathered objects durable, even if the repair of another partition has
// failed. It discards them if the node is shutting down. Its errors are those of mergeLocally.
func (r *treeRepair) storeGathered() error {
	g := &r.gathered
	items := g.items
	if len(items) == 0 {
		return nil
	}
	g.items, g.bytes = nil, 0
	defer r.c.local.gatheredKeys.Add(-int64(len(items)))

	ctx := r.session.lifetime
	if err := ctx.Err(); err != nil {
		return err
	}

	m := r.session.manager
	rest, err := g.store.Ingest(ctx, items)
	if err != nil {
		return fmt.Errorf("store the objects received from %s: %w", r.session.peer, err)
	}
	m.stats.repairedLocal.Add(uint64(len(items) - len(rest)))

	alreadyThrottled := func(ctx context.Context, _ int) error { return ctx.Err() }
	return r.mergeLocally(ctx, rest, alreadyThrottled)
}

func objectBytes(items []cluster.Item) (n int) {
	for i := range items {
		n += items[i].Object.Size()
	}
	return n
}

// reservePulls keeps other members from pushing the partitions that this session is going to pull,
// because pushed objects arrive in small batches and cannot be ingested. The caller must release each
// reservation. A pull is never refused for this reason, so two sessions cannot block each other.
func reservePulls(differ []*comparison) {
	for _, c := range differ {
		if c.lacksMostKeys() {
			c.local.plannedPulls.Add(1)
			c.isReserved = true
		}
	}
}

// releasePulls ends the reservations that the comparisons still have.
func releasePulls(comparisons ...*comparison) {
	for _, c := range comparisons {
		if c.isReserved {
			c.local.plannedPulls.Add(-1)
			c.isReserved = false
		}
	}
}
