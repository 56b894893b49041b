package plan

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"cartwheel/ring"
)

// Disk describes the disk usage of a member, in bytes.
type Disk struct {
	Used      int64 `json:"Used"` // space that the member's data occupies
	Available int64 `json:"Room"` // space for more data, or negative if unknown
	// Reserve is the part of the free-space reserve that the member can use for new partitions, in
	// addition to Available.
	Reserve int64 `json:"Reserve,omitempty"`
}

// Measurements holds the sizes and rates of a running cluster. Without them, a plan has only
// partition counts.
type Measurements struct {
	Disks          map[string]Disk // by member UUID
	PartitionBytes map[int]float64 // mean size of the objects of one partition, by n_val; empty or 0 if unknown
	PartitionKeys  map[int]float64 // mean number of keys in one partition, by n_val; used only if the sizes are unknown
	Rate           float64         // transfer rate of one member in bytes per second, or 0 if unknown
	FixedSeconds   float64         // what a change that moves data takes in addition
	LocalNVals     []int           // the n_vals of the buckets with local writes
}

// Plan is the predicted effect of a membership change.
type Plan struct {
	Members      []Member `json:"members"` // sorted by name, including leaving members
	Transfers    int      `json:"copies"`  // partition replicas that must be copied to a new owner
	MinTransfers int      `json:"least"`   // the fewest transfers with which any assignment reaches the same shares
	Bytes        int64    `json:"bytes"`   // total size of the transfers, or 0 if unknown
	Seconds      float64  `json:"seconds"` // estimated duration, or 0 if unknown
	Zones        []int    `json:"zones"`   // Zones[i] partitions will have replicas in i+1 zones
	Risks        []string `json:"risks"`   // warnings for the operator
	Blockers     []string `json:"refused"` // reasons why the change starts only if it is forced

	Replication ring.Replication `json:"replication,omitzero"` // the cluster's new N, if it changes
}

// Member is the effect of a change on one member. Before and After count the partition replicas
// that the member owns, and In and Out count those that it receives and releases. These counts use
// the cluster's default N. Sizes cover every n_val, and are 0 if they are unknown.
type Member struct {
	Name      string  `json:"name"`
	UUID      string  `json:"uuid"`
	Zone      string  `json:"zone"`   // after the change
	Weight    int     `json:"weight"` // after the change; 0 if the member leaves
	Before    int     `json:"before"`
	After     int     `json:"after"`
	FairShare float64 `json:"fair"` // partitions by weight alone, ignoring zones unless N counts per zone
	In        int     `json:"in"`
	Out       int     `json:"out"`
	BytesIn   int64   `json:"bytes_in"`
	BytesOut  int64   `json:"bytes_out"`
	Peak      int64   `json:"peak_bytes"` // disk usage before the old partitions are deleted

	available int64 // as in Disk.Available
	required  int64 // space for the new partitions and the larger reserve that they need
}

// Compute returns the plan for applying a change to the current ring. It fails if
// [ring.Document.Begin] rejects the change.
func Compute(current ring.Document, c ring.Change, measured Measurements) (Plan, error) {
	first, err := current.Begin(c)
	if err != nil {
		return Plan{}, err
	}
	r, err := ring.New(first)
	if err != nil {
		return Plan{}, err
	}
	f := Plan{Replication: first.NextReplication, Members: listMembers(r), Risks: []string{}, Blockers: []string{}}
	for i, count := range countTransfers(r, 0) {
		f.Members[i].In, f.Members[i].Out = int(count.in), int(count.out)
	}
	estimateBytes(r, f.Members, measured)
	for _, m := range f.Members {
		f.Transfers += m.In
		f.MinTransfers += max(0, m.After-m.Before)
		f.Bytes += m.BytesIn
		if measured.Rate > 0 && m.BytesIn > 0 {
			f.Seconds = max(f.Seconds, measured.FixedSeconds+float64(m.BytesIn)/measured.Rate)
		}
	}
	next := computeZoneSpread(r, f.Members)
	f.Zones = next.zones
	f.Blockers = append(f.Blockers, describeFullDisks(f.Members)...)
	f.Risks = append(f.Risks, describeSingleReplicas(r)...)
	f.checkZones(r, next.names, measured.LocalNVals)
	f.Risks = append(f.Risks, describeRisks(r, f.Members, next)...)
	slices.SortFunc(f.Members, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	return f, nil
}

// CheckDiskSpace returns one message for each member that lacks the disk space for the change. It
// fails if [Compute] fails.
func CheckDiskSpace(current ring.Document, c ring.Change, measured Measurements) ([]string, error) {
	f, err := Compute(current, c, measured)
	return describeFullDisks(f.Members), err
}

// ComputeForceRemoval returns the plan for force-removing members while another change is in
// progress. The plan lists only risks and blockers, because the change continues without those members and no
// additional data moves. nVals lists the stored n_vals in use. It fails if [ring.Document.GiveUp] fails.
func ComputeForceRemoval(current ring.Document, uuids []string, nVals []int) (Plan, error) {
	next, err := current.GiveUp(uuids...)
	if err != nil {
		return Plan{}, err
	}
	r, err := ring.New(next)
	if err != nil {
		return Plan{}, err
	}
	f := Plan{Members: []Member{}, Zones: []int{}, Risks: append([]string{}, describeSingleReplicas(r)...), Blockers: []string{}}
	if next.MustRollBackFor(nVals) {
		f.Risks = append(f.Risks, "the change in progress will be cancelled, because it would leave keys without a live owner; start it again afterwards")
	}
	f.checkDroppedJoiners(current, next)
	return f, nil
}

// listMembers returns an entry with the partition counts of each member, in ring order. A change
// must be in progress in r.
func listMembers(r *ring.Ring) []Member {
	list := make([]Member, len(r.Members()))
	// Members share the replicas of their zone if N counts per zone, and otherwise all replicas.
	weights, replicas := map[string]int{}, map[string]int{}
	pool := func(m Member) string {
		if r.Also().Replication().PerZone {
			return m.Zone
		}
		return ""
	}
	for i, m := range r.Members() {
		list[i] = Member{Name: m.Name, UUID: m.UUID, Zone: m.Zone, Weight: m.Weight, Before: r.Replicas(i), After: r.Also().Replicas(i)}
		switch {
		case m.Status == ring.StatusLeaving:
			list[i].Weight = 0
		case m.Next != ring.Place{}:
			list[i].Zone, list[i].Weight = m.Next.Zone, m.Next.Weight
		}
		weights[pool(list[i])] += list[i].Weight
		replicas[pool(list[i])] += list[i].After
	}
	for i, m := range list {
		list[i].FairShare = float64(replicas[pool(m)]*m.Weight) / float64(max(1, weights[pool(m)]))
	}
	return list
}

// transfers holds the partitions that a member owns before a change, receives and releases.
type transfers struct{ before, in, out float64 }

// countTransfers returns each member's transfers for buckets with the n_val n, in ring order.
func countTransfers(r *ring.Ring, n int) []transfers {
	counts := make([]transfers, len(r.Members()))
	for p := range r.Partitions() {
		before, after := r.ReadOwners(uint16(p), n), r.Also().Owners(uint16(p), n)
		for _, m := range after {
			if !slices.Contains(before, m) {
				counts[m].in++
			}
		}
		for _, m := range before {
			counts[m].before++
			if !slices.Contains(after, m) {
				counts[m].out++
			}
		}
	}
	return counts
}

// weighTransfers is like countTransfers for all n_vals, each weighted by its share of a partition's bytes. It also returns
// the size of a whole partition. If that size is unknown, it assumes that all buckets have the default N.
func weighTransfers(r *ring.Ring, bytesByNVal map[int]float64) (weighted []transfers, partitionBytes float64) {
	nVals := slices.Sorted(maps.Keys(bytesByNVal))
	for _, n := range nVals {
		partitionBytes += bytesByNVal[n]
	}
	if partitionBytes == 0 {
		return countTransfers(r, 0), 0
	}
	weighted = make([]transfers, len(r.Members()))
	for _, n := range nVals {
		share := bytesByNVal[n] / partitionBytes
		for m, count := range countTransfers(r, n) {
			weighted[m].before += share * count.before
			weighted[m].in += share * count.in
			weighted[m].out += share * count.out
		}
	}
	return weighted, partitionBytes
}

// estimateBytes sets each member's transfer sizes, and its peak, required and available disk space,
// from its partition counts. A partition is larger on disk than on the network, because tables have
// indexes and keep overwritten objects for a while. If only one of the two sizes is known, it is
// used for both. The members must be in ring order.
func estimateBytes(r *ring.Ring, members []Member, measured Measurements) {
	counts, partitionBytes := weighTransfers(r, measured.PartitionBytes)
	if partitionBytes == 0 {
		counts, _ = weighTransfers(r, measured.PartitionKeys)
	}
	var bytes, partitions float64
	for i, m := range members {
		if d, ok := measured.Disks[m.UUID]; ok {
			bytes += float64(d.Used)
			partitions += counts[i].before
		}
	}
	diskBytesEach := max(bytes/max(1, partitions), partitionBytes)
	wireBytesEach := cmp.Or(partitionBytes, diskBytesEach)
	for i := range members {
		m, count := &members[i], counts[i]
		d, ok := measured.Disks[m.UUID]
		if !ok {
			d.Available = -1
		}
		m.BytesIn, m.BytesOut, m.available = int64(wireBytesEach*count.in), int64(wireBytesEach*count.out), d.Available
		growth := int64(diskBytesEach * count.in)
		used := max(d.Used, int64(partitionBytes*count.before))
		m.Peak = used + growth
		m.required = growth + estimateReserve(m.Peak) - estimateReserve(used)
		// A change often moves a few partitions between existing members. A member that shrinks
		// overall may use its reserve, even if that makes it read-only for a while. Otherwise a
		// full cluster could never grow.
		if m.available >= 0 && count.out > count.in {
			m.available += d.Reserve
		}
	}
}

// estimateReserve estimates the free space that a store needs to compact tables of the given size.
// With less free space, the store becomes read-only. A small store needs as much again as its own
// size, and a large store compacts in parts. Package storage has the exact rule.
func estimateReserve(tableBytes int64) int64 { return min(tableBytes, 2<<30+tableBytes/16) }
