package plan

import (
	"cmp"
	"slices"
	"strings"

	"cartwheel/ring"
)

// A Disk is what is known of a member's disk, in bytes.
type Disk struct {
	Used int64 `json:"Used"` // by its data
	Room int64 `json:"Room"` // for more; negative: not known
	// Reserve is the part of its free-space reserve that a member can use for new partitions, beyond Room.
	Reserve int64 `json:"Reserve,omitempty"`
}

// Known is what was measured. Without it a forecast speaks of partitions alone.
type Known struct {
	Disks          map[string]Disk // by uuid
	PartitionBytes float64         // of the objects in a partition, as a mean; 0: not known
	Rate           float64         // bytes per second that a member copies; 0: not known
}

// A Forecast is what a change will do.
type Forecast struct {
	Members []Member `json:"members"` // by name, those that go included
	Copies  int      `json:"copies"`  // replicas of partitions that somebody gets who does not have them
	Least   int      `json:"least"`   // of them are needed for the same shares, whoever owns what
	Bytes   int64    `json:"bytes"`   // of the copies; 0: not known
	Seconds float64  `json:"seconds"` // that copying takes at the present rate; 0: not known
	Zones   []int    `json:"zones"`   // how many partitions will have their replicas in 1, 2, ... zones
	Risks   []string `json:"risks"`   // in sentences
	Refused []string `json:"refused"` // why the change begins only if an operator insists, in sentences
}

// A Member is what happens to one member. Partitions are replicas of partitions.
type Member struct {
	Name     string  `json:"name"`
	UUID     string  `json:"uuid"`
	Zone     string  `json:"zone"`   // after the change, as the weight
	Weight   int     `json:"weight"` // 0: it goes
	Before   int     `json:"before"`
	After    int     `json:"after"`
	Fair     float64 `json:"fair"` // partitions that its weight alone would give it; zones come first
	In       int     `json:"in"`
	Out      int     `json:"out"`
	BytesIn  int64   `json:"bytes_in"` // 0: not known, as all bytes
	BytesOut int64   `json:"bytes_out"`
	Peak     int64   `json:"peak_bytes"` // on its disk, before it gives up what others then have

	room int64 // as Disk.Room
	need int64 // of the room: the copies, and the reserve that they add
}

// Of returns what the change does to the cluster of the document. The error is that of [ring.Document.Begin].
func Of(present ring.Document, c ring.Change, known Known) (Forecast, error) {
	first, err := present.Begin(c)
	if err != nil {
		return Forecast{}, err
	}
	r, err := ring.New(first)
	if err != nil {
		return Forecast{}, err
	}
	f := Forecast{Members: members(r), Risks: []string{}, Refused: []string{}}
	moves(r, f.Members)
	weigh(f.Members, known)
	for _, m := range f.Members {
		f.Copies += m.In
		f.Least += max(0, m.After-m.Before)
		f.Bytes += m.BytesIn
		if known.Rate > 0 {
			f.Seconds = max(f.Seconds, float64(m.BytesIn)/known.Rate)
		}
	}
	next := spread(r, f.Members)
	f.Zones = next.zones
	f.Refused = append(f.Refused, overfull(f.Members)...)
	f.Risks = append(append(f.Risks, lastCopies(r)...), risks(r, f.Members, next)...)
	slices.SortFunc(f.Members, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	return f, nil
}

// Overfull says which members have no room for what they get with the change, in sentences. The error is that of [Of].
func Overfull(present ring.Document, c ring.Change, known Known) ([]string, error) {
	f, err := Of(present, c, known)
	return overfull(f.Members), err
}

// OfGivingUp returns what is at risk when members are given up while a change is open. Nothing is copied for that: the
// change goes on without them. The error is that of [ring.Document.GiveUp].
func OfGivingUp(present ring.Document, uuids []string) (Forecast, error) {
	next, err := present.GiveUp(uuids...)
	if err != nil {
		return Forecast{}, err
	}
	r, err := ring.New(next)
	if err != nil {
		return Forecast{}, err
	}
	return Forecast{Members: []Member{}, Zones: []int{}, Risks: append([]string{}, lastCopies(r)...), Refused: []string{}}, nil
}

// members returns a record for each member of r, in which a change has begun.
func members(r *ring.Ring) []Member {
	list := make([]Member, len(r.Members()))
	weights := 0
	for i, m := range r.Members() {
		list[i] = Member{Name: m.Name, UUID: m.UUID, Zone: m.Zone, Weight: m.Weight, Before: r.Replicas(i), After: r.Also().Replicas(i)}
		switch {
		case m.Status == ring.StatusLeaving:
			list[i].Weight = 0
		case m.Next != ring.Place{}:
			list[i].Zone, list[i].Weight = m.Next.Zone, m.Next.Weight
		}
		weights += list[i].Weight
	}
	for i := range list {
		list[i].Fair = float64(r.Partitions()*r.Also().EffectiveN(0)*list[i].Weight) / float64(weights)
	}
	return list
}

// moves counts the partitions that each member gets and gives.
func moves(r *ring.Ring, members []Member) {
	for p := range uint16Range(r.Partitions()) {
		before, after := r.Preference(p)[:r.EffectiveN(0)], r.Also().Owners(p, 0)
		for _, m := range after {
			if !slices.Contains(before, m) {
				members[m].In++
			}
		}
		for _, m := range before {
			if !slices.Contains(after, m) {
				members[m].Out++
			}
		}
	}
}

// uint16Range yields all partitions: 65536 of them are one more than a uint16 can count.
func uint16Range(partitions int) func(func(uint16) bool) {
	return func(yield func(uint16) bool) {
		for p := range partitions {
			if !yield(uint16(p)) {
				return
			}
		}
	}
}

// weigh turns partitions into bytes. A partition takes more on a disk than on its way: tables have indexes, and keep
// replaced objects for a while. Each of the two sizes stands in for the other if that is not known.
func weigh(members []Member, known Known) {
	var bytes, partitions float64
	for _, m := range members {
		if d, ok := known.Disks[m.UUID]; ok {
			bytes += float64(d.Used)
			partitions += float64(m.Before)
		}
	}
	stored := max(bytes/max(1, partitions), known.PartitionBytes)
	each := cmp.Or(known.PartitionBytes, stored)
	for i := range members {
		m := &members[i]
		d, ok := known.Disks[m.UUID]
		if !ok {
			d.Room = -1
		}
		m.BytesIn, m.BytesOut, m.room = int64(each*float64(m.In)), int64(each*float64(m.Out)), d.Room
		grows := int64(stored * float64(m.In))
		held := max(d.Used, int64(known.PartitionBytes*float64(m.Before)))
		m.Peak = held + grows
		m.need = grows + reserve(m.Peak) - reserve(held)
		// A change often moves a few partitions between the old members. One that shrinks overall may be
		// in read-only mode for that time, or a full cluster could not grow.
		if m.room >= 0 && m.Out > m.In {
			m.room += d.Reserve
		}
	}
}

// reserve estimates the free space that a store keeps to compact so many bytes of tables. With less the store takes no
// writes. A small store needs its own size again, and a large one compacts in parts. The exact rule is reserveFor in
// package storage.
func reserve(tables int64) int64 { return min(tables, 2<<30+tables/16) }
