package node

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/listing"
	"cartwheel/vclock"
)

// standingWithin is how long a listing waits for the other members to tell how their copies stand. A member that has not
// answered by then is not asked for names.
const standingWithin = time.Second

// standingQuery is the payload of cluster.KindBehind. Nodes of the first version send an empty one, and ignore what they
// get.
type standingQuery struct {
	Levels []int `json:"levels"` // the n_vals for which sums are wanted
}

// lag is the response to cluster.KindBehind, as JSON. It names the owners for which the node stores hints, and has the sums
// of the node's own replicas. Nodes of the first version neither send nor read Sums. Older nodes also send "dirty", which is
// ignored; they merge more replicas when they do not receive it.
type lag struct {
	Hints []string       `json:"hints,omitempty"`  // members for which it keeps hints, in any partition, by uuid
	Sums  map[int][]byte `json:"sums,omitempty"`   // by n_val: a listing.Sum of 8 bytes for each partition
	NVals *uint64        `json:"n_vals,omitempty"` // a hash of all n_vals; nil from earlier versions
}

// behindHere returns what this node knows.
func (n *Node) behindHere(levels []int) (l lag) {
	for _, h := range n.store.Hints() {
		l.Hints = append(l.Hints, h.Owner)
	}
	l.NVals = new(n.props.Set().Placement())
	if v := n.view.Load(); v != nil && len(levels) > 0 {
		l.Sums = make(map[int][]byte, len(levels))
		for _, level := range levels {
			l.Sums[level] = n.sums(v.Ring.Partitions(), level)
		}
	}
	return l
}

// sums returns the sums over the node's own copies of buckets with that n_val.
func (n *Node) sums(partitions, level int) []byte {
	b := make([]byte, 0, 8*partitions)
	for p := range partitions {
		at := uint16(p)
		sum := listing.Unsummed
		if s, ok := n.repair.keeper.Sum(at, level); ok {
			sum = listing.Sum(s)
		}
		if n.repair.doubtful(at) { // asked last: a doubt that came meanwhile counts
			sum = listing.Doubtful
		}
		b = binary.BigEndian.AppendUint64(b, uint64(sum))
	}
	return b
}

// serveBehind answers cluster.KindBehind.
func (n *Node) serveBehind(payload []byte) ([]byte, error) {
	var q standingQuery
	if len(payload) > 0 {
		if err := json.Unmarshal(payload, &q); err != nil {
			return nil, fmt.Errorf("malformed request: %w", err)
		}
	}
	return json.Marshal(n.behindHere(q.Levels))
}

// standings asks all members that can be asked how copies stand.
func (n *Node) standings(ctx context.Context, v *cluster.View, levels []int) []listing.Standing {
	ctx, cancel := context.WithTimeout(ctx, standingWithin)
	defer cancel()
	members := v.Ring.Members()
	// Each goroutine has its own place in the list, so they need no lock.
	list := make([]listing.Standing, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		switch {
		case i == v.Self:
			l := n.behindHere(levels)
			list[i] = l.standing()
		case v.Usable(i):
			asking.Go(func() {
				l, err := n.behindAt(ctx, m.UUID, levels)
				if err != nil {
					n.log.Debug("could not ask a member whether its replicas are up to date", "member", m.Name, "err", err)
					list[i].Silent = true
					return
				}
				list[i] = l.standing()
			})
		default:
			list[i].Away = true
		}
	}
	asking.Wait()
	return list
}

func (n *Node) behindAt(ctx context.Context, member string, levels []int) (l lag, err error) {
	question, err := json.Marshal(standingQuery{levels})
	if err != nil {
		return lag{}, err
	}
	payload, err := n.peers.Call(ctx, member, cluster.KindBehind, question)
	if err != nil {
		return lag{}, err
	}
	if err := json.Unmarshal(payload, &l); err != nil {
		return lag{}, fmt.Errorf("malformed response of %d bytes: %w", len(payload), err)
	}
	if l.NVals == nil || *l.NVals == n.props.Set().Placement() {
		return l, nil
	}
	// This node may have missed a change, for example while it started. Gossip would bring it too late for the list.
	if payload, err = n.peers.Call(ctx, member, cluster.KindDocument, []byte("props")); err != nil {
		return lag{}, fmt.Errorf("fetch the member's n_val settings: %w", err)
	}
	defer n.gossip.Load().Publish()
	return l, n.props.Merge(payload)
}

// standing converts the response for package listing.
func (l *lag) standing() listing.Standing {
	s := listing.Standing{Plain: l.Sums == nil, HintsFor: l.Hints, Sums: make(map[int][]listing.Sum, len(l.Sums))}
	for level, b := range l.Sums {
		for ; len(b) >= 8; b = b[8:] {
			s.Sums[level] = append(s.Sums[level], listing.Sum(binary.BigEndian.Uint64(b)))
		}
	}
	return s
}

// versionsOf encodes an object without its values. That is enough to merge it with other copies, and to tell whether a
// reader would see a value.
func versionsOf(o vclock.Object) []byte {
	bare := o
	bare.Siblings = make([]vclock.Sibling, len(o.Siblings))
	for i, s := range o.Siblings {
		s.ContentType, s.Meta, s.Value = "", nil, nil
		bare.Siblings[i] = s
	}
	return bare.Append(nil)
}

// shown reports whether a reader who merged these copies of an object of the bucket would see a value.
func (n *Node) shown(typ, bucket string, versions []string) (bool, error) {
	var merged vclock.Object
	for _, b := range versions {
		o, err := vclock.DecodeObject([]byte(b))
		if err != nil {
			return false, err
		}
		merged, _ = vclock.MergeOrLater(merged, o)
	}
	return merged.Lives(time.Now(), n.props.Set().Bucket(typ, bucket).Lossy()), nil
}
