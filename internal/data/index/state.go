package index

import (
	"context"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/scan"
	"cartwheel/ring"
)

// targetOf names the index d, which this node's properties give a field.
func (s *Service) targetOf(typ, bucket, field string, d *definition) scan.IndexTarget {
	nVal := s.cfg.Props().Bucket(typ, bucket).NVal
	return scan.IndexTarget{Type: []byte(typ), Bucket: []byte(bucket), Field: []byte(field), ID: uint64(d.sharedID), NVal: nVal}
}

// localIndex returns the index of a target. It returns nil if this node's properties give the field another index, or the
// bucket another n_val.
func (s *Service) localIndex(t scan.IndexTarget) *definition {
	set, c := s.current()
	typ, bucket := string(t.Type), string(t.Bucket)

	d := c.lookup(typ, bucket, string(t.Field))
	if d.sharedID != ID(t.ID) || set.Bucket(typ, bucket).NVal != t.NVal {
		return nil
	}
	return d
}

// LocalState returns the state of this node's index, for a survey.
func (s *Service) LocalState(t scan.IndexTarget) scan.IndexState {
	local, id := s.localIndex(t), ID(t.ID)
	if local != nil {
		id = local.id
	}

	stored, _ := s.cfg.Store.IndexState(id)
	if stored.Ready && local != nil {
		return scan.IndexState{IsReady: true, Permille: 1000}
	}

	state := scan.IndexState{Differs: local == nil, IsPaused: s.isPaused(id)}
	if v := s.cfg.View(); v != nil {
		state.Permille = 1000 * int(stored.Partition) / v.Ring.Partitions()
	}
	return state
}

// survey collects the state of an index from all members.
func (s *Service) survey(ctx context.Context, v *cluster.View, t scan.IndexTarget) []scan.MemberState {
	return s.cfg.Survey(ctx, v, scan.Question{NVals: []int{t.NVal}, Index: &t})
}

// buildProgress reports whether all members that have responded have built the index, and the mean of their progress.
func buildProgress(states []scan.MemberState) (isReady bool, done float64) {
	count, isReady := 0, true
	for _, state := range states {
		if state.Index != nil {
			count++
			isReady = isReady && state.Index.IsReady
			done += float64(state.Index.Permille) / 1000
		}
	}
	return isReady, done / float64(max(count, 1))
}

// hasMajority reports whether a majority of the members has responded. Otherwise the other members may have declarations
// that this node lacks, and the reverse.
func hasMajority(r *ring.Ring, states []scan.MemberState) bool {
	members, reported := 0, 0
	for i, m := range r.Members() {
		if !cluster.CountsForMajority(m) {
			continue
		}
		members++
		if states[i].HasReported() {
			reported++
		}
	}
	return 2*reported > members
}

// pausedMembers returns the names of the members whose build waits for disk space.
func pausedMembers(r *ring.Ring, states []scan.MemberState) (names []string) {
	for i, m := range r.Members() {
		if index := states[i].Index; index != nil && index.IsPaused {
			names = append(names, m.Name)
		}
	}
	return names
}
