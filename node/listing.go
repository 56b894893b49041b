package node

import (
	"context"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/data/listing"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
	"cartwheel/storage"
)

// lists makes lists of keys and buckets: whole ones for this node's clients, and pages of its own records for all nodes.
type lists struct {
	*listing.Coordinator
	pages *listing.Server
}

func (n *Node) newLists() *lists {
	return &lists{
		Coordinator: listing.New(n.listingConfig()),
		pages: listing.NewServer(listing.ServerConfig{
			View: n.cluster, Unsure: n.repair.doubtful, Store: recordNames{n.store, n.props.Set}, Hints: n.hintNames,
		}),
	}
}

func (n *Node) listingConfig() listing.Config {
	return listing.Config{
		BufferBytes: n.cfg.budgets().List,
		View:        n.cluster, Ask: n.askPage, Standings: n.standings, Live: n.shown,
		N: func(typ, bucket string) int { return n.props.Set().Bucket(typ, bucket).NVal },
	}
}

// recordNames gives package listing the names of the node's own records.
type recordNames struct {
	store *storage.Store
	props func() *props.Set
}

func (s recordNames) Names(settled bool, read func(listing.Walker) error) error {
	return s.store.Names(settled, withProps(s.props(), read))
}

// hintNames gives package listing the names of the hints that this node stores for an owner. A stale
// store serves no hints, because they could contain values whose tombstones have been reaped.
func (n *Node) hintNames(owner string, read func(listing.Walker) error) error {
	_, err := n.repair.giveAway(func() ([]byte, error) {
		return nil, n.store.HintNames(owner, withProps(n.props.Set(), read))
	})
	return err
}

// withProps adapts read to a walk of the store. The bucket properties decide which objects are live.
func withProps(set *props.Set, read func(listing.Walker) error) func(*storage.Names) error {
	lossy := func(name []byte) bool {
		key, err := ring.ParseName(string(name))
		return err == nil && set.Bucket(key.Type, key.Bucket).Lossy()
	}
	return func(w *storage.Names) error { return read(shownNames{w, lossy}) }
}

// shownNames is a walk over records. An object lives for it if a read of the object would find a value.
type shownNames struct {
	*storage.Names
	lossy func(name []byte) bool
}

func (w shownNames) Live() (bool, error) { return w.Names.Live(w.lossy) }

func (w shownNames) Versions() ([]byte, error) {
	o, err := w.Object()
	if err != nil {
		return nil, err
	}
	return versionsOf(o), nil
}

// askPage asks a member, or this node, for a page. It does not wait for this node longer than for another one: if the
// disk hangs, the list goes on without this node's records.
func (n *Node) askPage(ctx context.Context, member string, payload []byte) ([]byte, error) {
	if member != n.self.UUID {
		return n.peers.Call(ctx, member, cluster.KindPage, payload)
	}
	type result struct {
		page []byte
		err  error
	}
	made := make(chan result, 1)
	n.requests.Go(func() {
		page, err := n.lists.pages.Serve(ctx, payload)
		made <- result{page, err}
	})
	select {
	case r := <-made:
		return r.page, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// servePage answers a peer's request for a page.
func (n *Node) servePage(req transport.Request, reply func(transport.Response)) {
	ctx, cancel := context.WithTimeout(context.Background(), min(req.Budget, time.Minute))
	defer cancel()
	payload, err := n.lists.pages.Serve(ctx, req.Payload)
	answer(reply, payload, err)
}
