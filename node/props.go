package node

import (
	"context"
	"time"

	"cartwheel/gossip"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/catchup"
	"cartwheel/internal/data/props"
)

// clientProps is the properties as clients see and change them. It implements httpapi.Properties.
type clientProps struct {
	*props.Store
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
	return p.Store.Set()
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
		return rpc.ErrNoRing
	}
	delta, err := p.Store.Apply(changes...)
	if err != nil || delta == nil {
		return err
	}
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
