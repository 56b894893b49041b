package membership

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// ErrFork means that two different rings have the same version. It needs an operator's attention.
var ErrFork = errors.New("the cluster has two different rings with the same version, possibly because a member's data directory was " +
	"restored from an old copy; this node keeps its own ring and blocks membership changes " +
	"until you stop the other nodes and compare their rings")

// Chain holds a node's current ring, which is the latest in a chain of versions that are linked by
// their hashes. It owns [RingFile] and removalFile, and is safe for concurrent use.
type Chain struct {
	// BeforeSkip, if set, is called before the chain adopts a ring that proves that the data
	// directory was rolled back (see [cluster.IsRolledBack]). If it fails, the chain keeps its
	// ring.
	BeforeSkip func(current ring.Document) error

	store   Store
	current atomic.Pointer[ring.Document]
	adoptMu sync.Mutex // serializes Adopt, so that the file has the latest ring
	removal removalState
}

// NewChain returns a chain with the saved ring, or an empty chain if there is none.
func NewChain(store Store) (*Chain, error) {
	doc, err := loadFile(store, RingFile, "ring document", ring.DecodeDocument)
	if err != nil {
		return nil, err
	}
	c := &Chain{store: store}
	c.current.Store(doc)
	if err := c.loadRemoval(); err != nil {
		return nil, err
	}
	return c, nil
}

// Document returns the current ring, or nil if there is none yet. The ring is shared and must not
// be modified.
func (c *Chain) Document() *ring.Document { return c.current.Load() }

// Adopt saves doc and makes it the current ring, and reports whether the ring has changed. It
// rejects an older ring and the ring of another cluster, and returns [ErrFork] if doc contradicts
// the current ring. If doc skips a version, Adopt first calls BeforeSkip.
func (c *Chain) Adopt(doc ring.Document) (changed bool, err error) {
	c.adoptMu.Lock()
	defer c.adoptMu.Unlock()
	if current := c.Document(); current != nil {
		if later, err := checkNewer(*current, doc); !later {
			return false, err
		}
		if c.BeforeSkip != nil && cluster.IsRolledBack(current.Version, doc.Version) {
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
	// Publish the ring only after it is saved, because a ring that other nodes have seen must
	// survive a crash.
	c.current.Store(&doc)
	return true, nil
}

// checkNewer reports whether doc is a later version of the current ring. It returns false and no
// error if the rings are equal, and an error if doc is older, forked or from another cluster.
func checkNewer(current, doc ring.Document) (later bool, err error) {
	switch {
	case doc.Cluster != current.Cluster:
		return false, fmt.Errorf("received a ring of cluster %.80s, but this node belongs to cluster %s", doc.Cluster, current.Cluster)
	case isSplit(current, doc) && doc.Parent != current.Hash():
		return false, errors.New("received a ring from members that have split off into a separate cluster")
	case doc.Version < current.Version:
		return false, fmt.Errorf("received ring version %d, but this node already has version %d", doc.Version, current.Version)
	case doc.Version == current.Version && doc.Hash() != current.Hash(),
		doc.Version == current.Version+1 && doc.Parent != current.Hash():
		return false, fmt.Errorf("%w (version %d)", ErrFork, doc.Version)
	}
	if err := current.CheckConsistentTypesOf(doc); err != nil {
		return false, err
	}
	return doc.Version > current.Version, nil
}
