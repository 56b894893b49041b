package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"
	"time"

	"cartwheel/gossip"
	"cartwheel/internal/data/catchup"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// The bucket properties: the whole document, and what was changed since that was saved.
const (
	propsFile = "props.json"
	propsLog  = "props.log"
)

// properties is the bucket properties of this node. Gossip spreads them as a [gossip.Document].
type properties struct {
	dir      *inventory
	node     string // this node's uuid
	siblings bool   // the default of allow_mult
	n        int    // n_val of names that are no key
	changed  func() // called after each change of the Set

	table atomic.Pointer[props.Table]
}

// open reads the properties, with the cluster's n as the default n_val. The table that it replaces has had no change:
// see [clientProps.Apply].
func (p *properties) open(defaultN int) error {
	saved, err := p.dir.Load(propsFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read bucket properties: %w", err)
	}
	if err == nil && len(saved) == 0 {
		return fmt.Errorf("bucket properties: %s is unexpectedly empty; move it out of the data directory, and the node will fetch the "+
			"properties from the other members", propsFile)
	}
	log, err := p.dir.Load(propsLog)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read the bucket properties log: %w", err)
	}
	table, err := props.NewTable(props.Config{
		Node:     p.node,
		Defaults: props.Defaults{AllowMult: p.siblings, N: defaultN},
		Save:     p.save,
		Append:   func(line []byte) error { return p.dir.Append(propsLog, line) },
		Log:      log,
	}, saved)
	if err != nil {
		return fmt.Errorf("bucket properties: %w; if %s or %s is corrupt, move it out of the data directory, and the node will fetch the "+
			"properties from the other members", err, propsFile, propsLog)
	}
	p.table.Store(table)
	return nil
}

// save replaces the document, and then empties the log. After a crash in between, the log repeats changes that the
// document has; that does no harm.
func (p *properties) save(document []byte) error {
	if err := p.dir.Save(propsFile, document); err != nil {
		return err
	}
	return p.dir.Save(propsLog, nil)
}

// fold makes the log part of the document.
func (p *properties) fold() error {
	if table := p.table.Load(); table != nil {
		return table.Fold()
	}
	return nil
}

func (p *properties) Set() *props.Set         { return p.table.Load().Set() }
func (p *properties) Digest() uint64          { return p.Set().Digest() }
func (p *properties) Encode() ([]byte, error) { return p.Set().Encode(), nil }

func (p *properties) Merge(data []byte) error {
	changed, err := p.table.Load().Merge(data)
	if changed {
		p.changed()
	}
	return err
}

// replicas returns the n_val of the bucket of a key. It is called for each commit.
func (p *properties) replicas(name string) int { return p.replicasIn(p.Set(), name) }

func (p *properties) replicasIn(set *props.Set, name string) int {
	key, err := ring.ParseName(name)
	if err != nil {
		return p.n // it is no name of an object, and no node owns it
	}
	return set.Bucket(key.Type, key.Bucket).NVal
}

// clientProps is the properties as clients see and change them. It implements httpapi.Properties.
type clientProps struct {
	*properties
	*buckets
	gossip func() *gossip.Gossip // nil before the ring is known
	gate   *catchup.Gate
}

func (n *Node) clientProps() clientProps {
	return clientProps{n.props, n.buckets, n.gossip.Load, n.catchUpGate}
}

// Set returns the properties. If this node may have missed a change, it first waits for a moment.
func (p clientProps) Set() *props.Set {
	p.gate.Wait()
	return p.properties.Set()
}

// spreadWithin is how long a client waits until the live members have its change of properties. Later ones learn it by
// gossip.
const spreadWithin = 3 * time.Second

// Apply refuses changes before the ring is known. The node opens its properties again then, and would lose the change.
func (p clientProps) Apply(ctx context.Context, c props.Change) error {
	return p.applyAll(ctx, []props.Change{c})
}

// applyAll is Apply for changes that [props.Table.Apply] accepts together.
func (p clientProps) applyAll(ctx context.Context, changes []props.Change) error {
	g := p.gossip()
	if g == nil {
		return errNoRing
	}
	delta, err := p.table.Load().Apply(changes...)
	if err != nil || delta == nil {
		return err
	}
	p.changed()
	// The change is durable here: it spreads even if the client has gone.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Duration(len(changes))*spreadWithin)
	defer cancel()
	broadcast := func(delta []byte) (reached int) {
		ctx, cancel := context.WithTimeout(ctx, spreadWithin)
		defer cancel()
		return g.Broadcast(ctx, "props", delta)
	}
	set := p.Set()
	reached := broadcast(delta)
	// A member of the first version would write values without an end.
	if v := p.view(); v == nil || v.Unmarked || reached < len(v.Ring.Members())-1 {
		return nil
	}
	var ofEmpty []props.Change
	for _, c := range changes {
		if c.TTLEver(set) == nil {
			continue
		}
		typ, bucket, _ := c.Target()
		empty, err := p.BucketEmpty(ctx, typ, bucket)
		if err != nil {
			break // the ttl holds all the same, and the records go with proof
		}
		if empty {
			ofEmpty = append(ofEmpty, c)
		}
	}
	ever := props.TTLEver(set, ofEmpty)
	if ever == nil {
		return nil
	}
	if err := p.Merge(ever); err != nil {
		return err
	}
	broadcast(ever)
	return nil
}
