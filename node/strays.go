package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/repair/cleanup"
	"cartwheel/storage"
)

// readsPerMove is how many records may be read at the price of moving one.
const readsPerMove = 16

// newStrays makes the part that hands records which this node does not own to their owners.
func (n *Node) newStrays() *cleanup.Handover {
	return cleanup.New(cleanup.Config{
		View: n.cluster, Found: n.straysFound, Store: strayRecords{n.store, &n.repair.passed}, Grace: &n.repair.grace,
		Agree: n.agree, Has: cleanup.Ask(n.peers.Call), Sender: n.repair.sender, Logger: n.log,
		Read: func(ctx context.Context, records int) error {
			return n.repair.throttle.Wait(ctx, (records+readsPerMove-1)/readsPerMove)
		},
	})
}

// straysFound says which partitions have strays, as the trees count them.
func (n *Node) straysFound() (found []cleanup.Found) {
	list, _ := n.repair.keeper.Strays()
	for _, s := range list {
		found = append(found, cleanup.Found{Partition: s.Partition, Records: s.Keys, Sum: s.Sum})
	}
	return found
}

// strayRecords is the node's own records.
type strayRecords struct {
	store  *storage.Store
	passed *atomic.Uint64 // counts drops
}

func (s strayRecords) Scan(partition uint16, after string, visit func(cleanup.Record) bool) error {
	r := storage.Scan{Partition: partition, Visit: func(i storage.Item) bool {
		return visit(cleanup.Record{Name: i.Key.Name, Object: i.Object, Err: i.Err})
	}}
	if after != "" {
		r.After = storage.Key{Partition: partition, Name: after}
	}
	return s.store.Scan(r)
}

func (s strayRecords) Drop(partition uint16, name string, digest uint64, done func(bool, error)) {
	s.passed.Add(1)
	s.store.Drop(storage.Drop{Key: storage.Key{Partition: partition, Name: name}, Digest: digest, Done: done})
}

// owners is who owns what as a node sees it, the answer to cluster.KindOwners, as JSON. A member that does not
// know the question cannot agree, so a node gives up nothing until all have been upgraded.
type owners struct {
	Ring   string   `json:"ring"`   // hash of the document, hexadecimal
	NVals  string   `json:"n_vals"` // hash of all n_vals, hexadecimal
	Unsure []uint16 `json:"unsure,omitempty"`
}

// ownersHere returns what this node sees.
func (n *Node) ownersHere() (o owners, err error) {
	v := n.view.Load()
	if v == nil {
		return owners{}, rpc.ErrNoRing
	}
	return owners{
		Ring:  fmt.Sprintf("%x", v.Ring.Document().Hash()),
		NVals: fmt.Sprintf("%x", n.props.Set().Placement()), Unsure: n.unsure(),
	}, nil
}

// serveOwners answers cluster.KindOwners.
func (n *Node) serveOwners() ([]byte, error) {
	o, err := n.ownersHere()
	if err != nil {
		return nil, err
	}
	return json.Marshal(o)
}

// agree asks the other members whether they see the owners that the view has: see [strays.Config].
func (n *Node) agree(ctx context.Context, v *cluster.View) (doubted func(member int, partition uint16) bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, rpc.DefaultTimeout)
	defer cancel()
	want := owners{Ring: fmt.Sprintf("%x", v.Ring.Document().Hash()), NVals: fmt.Sprintf("%x", v.Placement)}
	members := v.Ring.Members()
	unsure, errs := make([]map[uint16]bool, len(members)), make([]error, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		if i == v.Self || m.Dead {
			continue
		}
		asking.Go(func() {
			var is owners
			payload, err := n.peers.Call(ctx, m.UUID, cluster.KindOwners, nil)
			if err == nil {
				err = json.Unmarshal(payload, &is)
			}
			switch {
			case err != nil:
				errs[i] = fmt.Errorf("could not get the ring version and n_val settings of member %s: %w", m.Name, err)
			case is.Ring != want.Ring || is.NVals != want.NVals:
				errs[i] = fmt.Errorf("member %s has a different ring version or different n_val settings", m.Name)
			}
			unsure[i] = map[uint16]bool{}
			for _, p := range is.Unsure {
				unsure[i][p] = true
			}
		})
	}
	asking.Wait()
	// One member that sees other owners is enough: it may still send writes to this node.
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return func(member int, partition uint16) bool { return unsure[member][partition] }, nil
}
