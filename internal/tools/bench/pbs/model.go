package pbs

import (
	"cmp"
	"math/rand/v2"
	"slices"
)

// Legs are the one-way latencies between a coordinator and a replica: W for a write request, A for
// its acknowledgement, R for a read request, and S for its response. W and R include the replica's
// processing time.
type Legs struct{ W, A, R, S Sampler }

// Model describes a quorum system whose staleness is to be predicted.
type Model struct {
	N, R, W int
	Legs    Legs
	// ReadAll makes a read contact all N replicas and use the first R responses. Otherwise a read
	// contacts R replicas: the coordinator's local replica, if there is one, and others at random.
	ReadAll bool
	// Local, if set, holds the latencies between a coordinator and its local replica. The write's
	// coordinator then always has a replica. The read's coordinator is a different node, which has
	// a replica only if it is one of the N owners.
	Local *Legs
	// Members is the number of nodes, and matters only if Local is set. With more than N members,
	// some nodes receive requests for keys that they do not own, and forward such writes to an
	// owner. Zero means N.
	Members int
	// Writes, if not empty, holds measured writes, from which each round draws one. Each element
	// has the N times at which the replicas' acknowledgements arrived, starting with the local
	// replica's if Local is set. A replica stores the write a time A before its acknowledgement
	// arrives, but not before time 0. Legs.W is not used. Drawing complete writes preserves delays
	// that affect all replicas together, such as those of a shared disk.
	Writes [][]float64
	// Client is the one-way latency between a client and its coordinator. Nil means zero.
	Client Sampler
}

// legsTo returns the latencies between a coordinator and its local replica, or another replica.
func (m *Model) legsTo(local bool) *Legs {
	if local && m.Local != nil {
		return m.Local
	}
	return &m.Legs
}

// maxReplicas is the largest supported N.
const maxReplicas = 32

// round is one trial of the simulation: a write, and a read of the same key. Its times are indexed
// by replica.
type round struct {
	m   *Model
	rng *rand.Rand

	visible [maxReplicas]float64 // from sending the write until the replica has stored it
	acked   [maxReplicas]float64 // from sending the write until the acknowledgement arrives
	readAt  [maxReplicas]float64 // from sending the read until the replica reads its value
	replied [maxReplicas]float64 // from sending the read until the response arrives
	order   [maxReplicas]int     // the replicas, in the order in which the read uses their responses

	forwarded bool // the write was received by a node without a replica
	reader    int  // the local replica of the read's coordinator, or -1
}

// drawCoordinators randomly chooses the nodes that receive the write and the read. The node that
// finally coordinates the write always has replica 0.
func (d *round) drawCoordinators() {
	m, local := d.m, d.m.Local != nil
	members := max(m.Members, m.N)
	writer, reader := d.rng.IntN(members), d.rng.IntN(max(members-1, 1))
	d.reader = -1
	if !local {
		return
	}
	// Nodes 0 to N-1 hold the replicas. Any other node forwards the write to node 0. If the writer
	// is an owner itself, it is renumbered as node 0. The reader is any node other than the node
	// that received the write.
	d.forwarded = writer >= m.N
	if !d.forwarded {
		reader++
	}
	if reader < m.N {
		d.reader = reader
	}
}

// drawWrite draws the times at which each replica stores and acknowledges a write, and sets
// d.visible and d.acked.
func (d *round) drawWrite() {
	if len(d.m.Writes) > 0 {
		d.useMeasuredWrite(d.m.Writes[d.rng.IntN(len(d.m.Writes))])
		return
	}
	for i := range d.m.N {
		legs := d.m.legsTo(i == 0)
		d.visible[i] = legs.W(d.rng)
		d.acked[i] = d.visible[i] + legs.A(d.rng)
	}
}

// useMeasuredWrite takes the replicas' acknowledgement times (d.acked) from a measured write. It
// estimates when each replica stored the write (d.visible) by subtracting a random latency for the
// acknowledgement. The order of the remote replicas does not matter, because the read chooses among
// them at random.
func (d *round) useMeasuredWrite(times []float64) {
	copy(d.acked[:], times)
	for i := range times {
		d.visible[i] = max(0, d.acked[i]-d.m.legsTo(i == 0).A(d.rng))
	}
}

// commitTime returns the time from sending the write to the replicas until the coordinator has W
// acknowledgements.
func (d *round) commitTime() float64 {
	ranked := d.acked
	slices.Sort(ranked[:d.m.N])
	return ranked[d.m.W-1]
}

// drawAckToClient draws the time that the coordinator's acknowledgement takes to reach the client,
// including the extra hop of a forwarded write.
func (d *round) drawAckToClient() float64 {
	hop := d.m.Legs.A(d.rng)
	if !d.forwarded {
		hop = 0
	}
	return hop + d.drawClientLatency()
}

// drawClientLatency draws the one-way latency between a client and a node.
func (d *round) drawClientLatency() float64 {
	if d.m.Client == nil {
		return 0
	}
	return d.m.Client(d.rng)
}

// drawRead draws the latencies of a read for each replica, and the order in which the read uses the
// responses.
func (d *round) drawRead() {
	n := d.m.N
	for i := range n {
		legs := d.m.legsTo(i == d.reader)
		d.readAt[i] = legs.R(d.rng)
		d.replied[i] = d.readAt[i] + legs.S(d.rng)
		// This is an inside-out Fisher-Yates shuffle. The code below adjusts the order where it is
		// not random.
		j := d.rng.IntN(i + 1)
		d.order[i] = d.order[j]
		d.order[j] = i
	}
	if order := d.order[:n]; d.m.ReadAll {
		slices.SortFunc(order, func(a, b int) int { return cmp.Compare(d.replied[a], d.replied[b]) })
	} else if local := slices.Index(order, d.reader); local > 0 {
		order[0], order[local] = order[local], order[0]
	}
}

// readLatency returns how long the read's coordinator waits for its R responses.
func (d *round) readLatency() (took float64) {
	for _, i := range d.order[:d.m.R] {
		took = max(took, d.replied[i])
	}
	return took
}

// earliestFreshRead returns the earliest time at which the coordinator can send the drawn read and
// still see the drawn write. The time counts from the sending of the write.
func (d *round) earliestFreshRead() float64 {
	from := d.visible[d.order[0]] - d.readAt[d.order[0]]
	for _, i := range d.order[1:d.m.R] {
		from = min(from, d.visible[i]-d.readAt[i])
	}
	return from
}
