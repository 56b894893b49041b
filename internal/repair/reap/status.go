package reap

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"cartwheel/internal/cluster"
)

// Status is what one node knows of its records that end. Its JSON is the answer to cluster.KindTombstones, and part of
// the HTTP interface.
type Status struct {
	Counted    bool  `json:"counted"`    // false: there may be more than the numbers say
	Tombstones int64 `json:"tombstones"` // records of deleted keys
	Expiring   int64 `json:"expiring"`   // records with a value that has an end, be it past or not
	// Leads is the part of these in partitions whose rounds the node leads. Over all members it has each key once.
	Leads        Keys    `json:"leads"`
	Reaped       uint64  `json:"reaped"`              // records, since the node's start
	SetAside     uint64  `json:"set_aside"`           // likewise
	AfterSeconds float64 `json:"reap_after_seconds"`  // negative: never
	Objection    string  `json:"objection,omitempty"` // why it lets no round succeed
	Failure      string  `json:"failure,omitempty"`   // why its own last round or sifting has failed
}

// Keys counts keys that end.
type Keys struct {
	Tombstones int64     `json:"tombstones"`
	Expiring   int64     `json:"expiring"`
	Oldest     time.Time `json:"oldest,omitzero"` // no tombstone is older
}

func (k *Keys) add(o Keys) {
	k.Tombstones += o.Tombstones
	k.Expiring += o.Expiring
	if o.Tombstones > 0 && !o.Oldest.IsZero() && (k.Oldest.IsZero() || o.Oldest.Before(k.Oldest)) {
		k.Oldest = o.Oldest
	}
}

// Status asks no other node and no disk.
func (r *Reaper) Status() Status {
	r.mu.Lock()
	s := Status{Reaped: r.reaped.Load(), SetAside: r.setAside.Load(), AfterSeconds: r.cfg.After.Seconds(), Failure: r.failure}
	r.mu.Unlock()
	if r.cfg.After < 0 {
		s.AfterSeconds = -1
	}
	v := r.cfg.View()
	if v == nil {
		return s
	}
	w := r.word(true)
	if s.Counted, s.Objection = true, w.Objection; s.Objection == "" && w.Hints > 0 {
		s.Objection = fmt.Sprintf("has undelivered hints (%d), which delay tombstone reaping for their keys", w.Hints)
	}
	for p := range v.Ring.Partitions() {
		t := r.cfg.Census.of(uint16(p))
		if !t.Counted {
			s.Counted = false
			continue
		}
		k := Keys{Tombstones: t.Counts.Tombstones, Expiring: t.Counts.Expiring}
		if t.First.Deleted != never {
			k.Oldest = time.UnixMilli(t.First.Deleted).UTC()
		}
		s.Tombstones += k.Tombstones
		s.Expiring += k.Expiring
		if leads(v, uint16(p)) {
			s.Leads.add(k)
		}
	}
	return s
}

// Survey is what all members know.
type Survey struct {
	Keys
	Complete bool     `json:"complete"` // all members have answered and counted
	Waits    []string `json:"waits"`    // why records are not reaped yet
	Members  []Member `json:"members"`
}

// Member is the answer of one member. Without one, Status is nil.
type Member struct {
	Name string `json:"name"`
	*Status
}

// Survey asks all members, for some seconds at most. There must be a ring.
func (r *Reaper) Survey(ctx context.Context) Survey {
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	v := r.cfg.View()
	s := Survey{Complete: true, Members: make([]Member, len(v.Ring.Members())), Waits: []string{}}
	errs := eachMember(v, func(i int) error {
		m := &s.Members[i]
		if m.Name = v.Ring.Members()[i].Name; i != v.Self && !v.Alive[i] {
			return fmt.Errorf("member %s is down", m.Name)
		}
		switch err := r.askJSON(ctx, v, i, cluster.KindTombstones, nil, &m.Status); {
		case err == nil:
			return nil
		case cluster.IsUnknownKind(err):
			return fmt.Errorf("member %s runs an older version that does not reap tombstones", m.Name)
		default:
			r.cfg.Logger.Debug("could not get the tombstone status of a member", "err", err)
			return fmt.Errorf("member %s is unresponsive", m.Name)
		}
	})
	for _, err := range append(errs, obstacle(v)) {
		if err != nil {
			s.Waits = append(s.Waits, err.Error())
		}
	}
	slices.SortFunc(s.Members, func(a, b Member) int { return cmp.Compare(a.Name, b.Name) })
	s.sumUp(r.cfg.Now())
	return s
}

// sumUp adds up the members' answers, and says what the tombstones wait for.
func (s *Survey) sumUp(now time.Time) {
	var after time.Duration
	var failures []string
	var most int64
	for _, m := range s.Members {
		if s.Complete = s.Complete && m.Status != nil && m.Counted; m.Status == nil {
			continue
		}
		s.add(m.Leads)
		most = max(most, m.Tombstones)
		after = max(after, time.Duration(m.AfterSeconds*float64(time.Second)))
		if m.Objection != "" {
			s.Waits = append(s.Waits, "member "+m.Name+" "+m.Objection)
		}
		if m.Failure != "" {
			failures = append(failures, m.Failure)
		}
	}
	s.Tombstones = max(s.Tombstones, most) // the leader of a partition may be away, or lack some
	switch {
	case len(s.Waits) > 0:
	case len(failures) > 0:
		s.Waits = failures
	case s.Tombstones == 0:
	case now.Sub(s.Oldest) < after:
		s.Waits = []string{fmt.Sprintf("the tombstones are younger than %v (--reap-after)", after)}
	default:
		s.Waits = []string{"reaping has not reached these tombstones yet, or they are being kept for a day to recognise retries; that applies " +
			"after a write with an Idempotency-Key, and after a delete with a request id (as sent by cartwheel delete and the Go client)"}
	}
	slices.Sort(s.Waits)
	s.Waits = slices.Compact(s.Waits)
}
