package membership

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// ErrFork is an alarm: two documents claim one place in the chain of rings.
var ErrFork = errors.New("the cluster has two different rings with the same version, possibly because a member's data directory was " +
	"restored from an old copy; this node keeps its own ring and blocks membership changes " +
	"until you stop the other nodes and compare their rings")

// Chain holds the present ring document of a node, the last of a chain of versions. It owns [RingFile].
type Chain struct {
	// BeforeSkip, if set, is called before the chain takes a document that proves the data directory
	// to be an old copy (see [cluster.FromOldCopy]). If it fails, the chain keeps its document.
	BeforeSkip func(current ring.Document) error

	store   Store
	present atomic.Pointer[ring.Document]
	taking  sync.Mutex // what is on the disk is the latest
}

// NewChain returns the chain with the document that the store has, if any.
func NewChain(store Store) (*Chain, error) {
	doc, err := load(store, RingFile, "ring document", ring.DecodeDocument)
	if err != nil {
		return nil, err
	}
	c := &Chain{store: store}
	c.present.Store(doc)
	return c, nil
}

// Document returns the present document, nil if there is none yet. It is shared, and read-only.
func (c *Chain) Document() *ring.Document { return c.present.Load() }

// Take makes doc the present document, durably, and reports whether it was another one until then. It refuses an older
// document and one of another cluster, and returns [ErrFork] for one that contradicts the present one.
func (c *Chain) Take(doc ring.Document) (news bool, err error) {
	c.taking.Lock()
	defer c.taking.Unlock()
	if present := c.Document(); present != nil {
		if later, err := follows(*present, doc); !later {
			return false, err
		}
		if c.BeforeSkip != nil && cluster.FromOldCopy(present.Version, doc.Version) {
			if err := c.BeforeSkip(doc); err != nil {
				return false, err
			}
		}
	}
	data, err := doc.Encode()
	if err != nil {
		return false, fmt.Errorf("encode the ring document: %w", err)
	}
	if err := c.store.Save(RingFile, data); err != nil {
		return false, fmt.Errorf("save the ring document: %w", err)
	}
	// On the disk first: what others find in an answer must survive this process.
	c.present.Store(&doc)
	return true, nil
}

// follows reports whether doc is a later version of the present ring. An error says why the node cannot have it.
func follows(present, doc ring.Document) (later bool, err error) {
	switch {
	case doc.Cluster != present.Cluster:
		return false, fmt.Errorf("received a ring of cluster %.80s, but this node belongs to cluster %s", doc.Cluster, present.Cluster)
	case goesAlone(present, doc) && doc.Parent != present.Hash():
		return false, errors.New("received a ring from members that have split off into a separate cluster")
	case doc.Version < present.Version:
		return false, fmt.Errorf("received ring version %d, but this node already has version %d", doc.Version, present.Version)
	case doc.Version == present.Version && doc.Hash() != present.Hash(),
		doc.Version == present.Version+1 && doc.Parent != present.Hash():
		return false, fmt.Errorf("%w (version %d)", ErrFork, doc.Version)
	}
	return doc.Version > present.Version, nil
}
