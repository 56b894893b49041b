package node

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"slices"
	"sync"

	"cartwheel/antientropy"
	"cartwheel/httpapi"
	"cartwheel/internal/base/datadir"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// scrubFile has the place of the scrub, and its last whole round.
const scrubFile = "scrub.json"

// loadScrub returns the saved state, or the zero one: a node starts without it.
func (n *Node) loadScrub() antientropy.ScrubState {
	st, err := datadir.LoadJSON[antientropy.ScrubState](n.dir, scrubFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		n.log.Warn("could not read the saved progress of the scrub; starting a new scrub", "err", err)
	}
	return st
}

// scrubDisk implements antientropy.ScrubDisk.
type scrubDisk Node

func (d *scrubDisk) Save(st antientropy.ScrubState) error {
	return datadir.SaveJSON(d.dir, scrubFile, st)
}

func (d *scrubDisk) Tables(ctx context.Context, part, parts int, wait func(int) error) (damaged, left int, err error) {
	// Without other replicas, a corrupt table is the only place from which its records could still be saved.
	v := d.view.Load()
	copied := len(v.Ring.Holders(uint16(part), slices.Min(v.Levels))) > 1
	return d.store.Verify(ctx, storage.Verify{Part: part, Parts: parts, Keep: !copied, Wait: wait})
}

func (d *scrubDisk) Hints(partition uint16, visit func(string, vclock.Object, error) error) error {
	for _, h := range d.store.Hints() {
		var ended error
		err := d.store.Scan(storage.Scan{Hint: h.Owner, Partition: partition, Visit: func(i storage.Item) bool {
			ended = visit(h.Owner, i.Object, i.Err)
			return ended == nil
		}})
		if err := errors.Join(err, ended); err != nil {
			return err
		}
	}
	return nil
}

// serveScrub answers with the state of this node's scrub.
func (n *Node) serveScrub(kind cluster.Kind) ([]byte, error) {
	if kind == cluster.KindScrubNow {
		if err := n.repair.scrubber.Force(); err != nil {
			return nil, err
		}
	}
	st := n.repair.scrubber.Status()
	m := httpapi.MemberScrub{
		Partitions: st.Partitions, Round: httpapi.ScrubRound(st.Round), Last: httpapi.ScrubRound(st.Last),
		Repairing: st.Repairing, Unrepaired: st.Unrepaired, DataLoss: len(n.losses.Unacknowledged()),
	}
	if st.Err != nil {
		m.Error = st.Err.Error()
	}
	return json.Marshal(m)
}

// scrubOfAll is httpapi.Config.Scrub. The ring must be known.
func (n *Node) scrubOfAll(ctx context.Context, now bool) []httpapi.MemberScrub {
	kind := cluster.KindScrub
	if now {
		kind = cluster.KindScrubNow
	}
	members := slices.DeleteFunc(slices.Clone(n.view.Load().Ring.Members()), func(m ring.Member) bool { return m.Dead })
	all := make([]httpapi.MemberScrub, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		asking.Go(func() {
			payload, err := n.askScrub(ctx, m.UUID, kind)
			if err == nil {
				err = json.Unmarshal(payload, &all[i])
			}
			if all[i].Name = m.Name; rpc.IsUnresponsive(err) {
				all[i].Error = "the member is unresponsive"
			} else if err != nil {
				all[i].Error = err.Error()
			}
		})
	}
	asking.Wait()
	return all
}

func (n *Node) askScrub(ctx context.Context, member string, kind cluster.Kind) ([]byte, error) {
	if member == n.self.UUID {
		return n.serveScrub(kind)
	}
	return n.peers.Call(ctx, member, kind, nil)
}
