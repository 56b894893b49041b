package scan

import (
	"context"
	"encoding/binary"
	"log/slog"
	"maps"
	"math"
	"slices"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/storage"
)

// stateTimeout is how long a survey waits for the members. A read does not use a member that has not
// responded by then, unless that member is busy: see [rpc.Survey].
const stateTimeout = time.Second

// Question says what a survey asks each member.
type Question struct {
	NVals []int `json:"levels"` // the n_vals for which the response should include root hashes
	// Partition, if set, is the only partition whose hashes are needed. The response then also reports data loss.
	Partition *uint16      `json:"partition,omitempty"`
	Index     *IndexTarget `json:"index,omitempty"`
	// AcceptsRuns is always set, because [cluster.PreviousRelease] responds in another form otherwise.
	AcceptsRuns bool `json:"runs,omitempty"`
}

// MemberState describes the replicas and hints of one member, as far as a read knows them. The
// zero value describes a member that is up, stores no hints and has reported no hashes.
type MemberState struct {
	Down         bool // the member is down or in an ignored zone, and was not contacted
	Unresponsive bool // the member was contacted and did not respond
	IsPrevious   bool // the member runs [cluster.PreviousRelease]

	// Hints has the partitions in which the member stores hints, by the UUID of their owner.
	Hints map[string]PartitionSet
	// WithoutHints is how long the member has stored no hint at all.
	WithoutHints time.Duration
	RootHashes   map[int][]RootHash // by n_val, then partition
	Index        *IndexState        // nil unless the question names an index
	DataLoss     string
}

// HasReported reports whether the member has responded to the survey.
func (s *MemberState) HasReported() bool { return !s.Down && !s.Unresponsive }

// IndexState says how far a query can rely on a member's index.
type IndexState struct {
	Differs  bool `json:"differs,omitempty"` // the member's properties define another target
	IsReady  bool `json:"ready,omitempty"`   // the member has built the index
	Permille int  `json:"permille"`          // the progress of the build
	IsPaused bool `json:"paused,omitempty"`  // the build waits for disk space
}

// RootHash is the root of the Merkle tree over one partition's objects in the buckets with a given
// n_val. Owners with equal hashes store equal objects.
type RootHash uint64

const (
	HashUnknown    RootHash = ^RootHash(0) - iota // the hash is currently unavailable
	HashRecovering                                // the replica may lack objects and must not be read
)

// RootHash returns the hash that the member reported for an n_val and a partition, or HashUnknown.
func (s *MemberState) RootHash(n int, partition uint16) RootHash {
	if list := s.RootHashes[n]; int(partition) < len(list) {
		return list[partition]
	}
	return HashUnknown
}

// stateResponse is the wire form of a MemberState.
type stateResponse struct {
	IsCurrent bool   `json:"current,omitempty"` // false for [cluster.PreviousRelease], which sends only the next three fields
	NValsHash uint64 `json:"n_vals"`            // a hash of all n_vals
	// HashRuns has, by n_val, the RootHash of each partition in a run-length encoding. A member of a large cluster has the same hash
	// for all the partitions that it does not own.
	HashRuns   map[int][]byte `json:"runs,omitempty"`
	HintOwners []string       `json:"hints,omitempty"`

	Hints          map[string]PartitionSet `json:"hinted,omitempty"`
	WithoutHintsMS int64                   `json:"without_hints,omitempty"`
	Index          *IndexState             `json:"index,omitempty"`
	DataLoss       string                  `json:"loss,omitempty"`
}

// A run is a RootHash of 8 bytes, followed by one byte with the number of consecutive partitions that have that hash.
const (
	runBytes  = 9
	maxRunLen = 255
)

var stateEndpoint = rpc.Endpoint[Question, stateResponse]{
	Kind: cluster.KindRangeState, Data: rpc.ServesPartitions,
	Request: rpc.JSON[Question](), Response: rpc.JSON[stateResponse](),
}

// toMemberState converts the response, and decodes its root hashes.
func (r stateResponse) toMemberState() MemberState {
	s := MemberState{
		IsPrevious: !r.IsCurrent, Hints: r.Hints, WithoutHints: time.Duration(r.WithoutHintsMS) * time.Millisecond,
		RootHashes: map[int][]RootHash{}, Index: r.Index, DataLoss: r.DataLoss,
	}

	for nVal, b := range r.HashRuns {
		hashes := make([]RootHash, 0, len(b)/runBytes)
		for ; len(b) >= runBytes && len(hashes) <= math.MaxUint16; b = b[runBytes:] {
			for range b[runBytes-1] {
				hashes = append(hashes, RootHash(binary.BigEndian.Uint64(b)))
			}
		}
		s.RootHashes[nVal] = hashes
	}
	return s
}

// Surveyor reports the state of this node to other members, and collects the state of all members.
// All fields are required.
type Surveyor struct {
	View func() *cluster.View // returns nil before the ring is known
	Call cluster.Call
	// HintedReplicas returns the replicas for which this node stores hints. If there are none, it also says for how long.
	HintedReplicas func() (replicas []storage.HintedReplica, withoutHints time.Duration)
	// RootHash returns the root hash of the local Merkle tree for a partition and an n_val, if it
	// is known.
	RootHash func(partition uint16, nVal int) (sum uint64, ok bool)
	// IsUnavailable reports whether the local replica of a partition is recovering or stale.
	IsUnavailable func(partition uint16) bool
	IndexState    func(IndexTarget) IndexState
	// DataLoss describes data loss that no operator has acknowledged, or returns "".
	DataLoss func() string
	// NValsHash returns a hash of the n_vals of all buckets.
	NValsHash func() uint64
	// FetchProps fetches a member's bucket properties and merges them into the local ones.
	FetchProps func(ctx context.Context, member string) error
	Logger     *slog.Logger
}

// Register registers the endpoint that reports the state of this node.
func (s *Surveyor) Register(server *rpc.Server) {
	stateEndpoint.Handle(server, func(_ context.Context, _ string, q Question) (stateResponse, error) {
		return s.localState(q), nil
	})
	s.registerForPrevious(server)
}

func (s *Surveyor) localState(q Question) stateResponse {
	resp := stateResponse{IsCurrent: true, NValsHash: s.NValsHash()}

	hinted, withoutHints := s.HintedReplicas()
	resp.WithoutHintsMS = withoutHints.Milliseconds()
	resp.Hints = groupByOwner(hinted)
	resp.HintOwners = slices.Sorted(maps.Keys(resp.Hints))

	if q.Partition != nil {
		resp.DataLoss = s.DataLoss()
	}
	if q.Index != nil {
		resp.Index = new(s.IndexState(*q.Index))
	}

	if v := s.View(); v != nil && len(q.NVals) > 0 {
		resp.HashRuns = make(map[int][]byte, len(q.NVals))
		for _, nVal := range q.NVals {
			resp.HashRuns[nVal] = s.encodeRootHashes(v.Ring.Partitions(), nVal, q.Partition)
		}
	}
	return resp
}

func groupByOwner(hinted []storage.HintedReplica) map[string]PartitionSet {
	byOwner := map[string]PartitionSet{}
	for _, h := range hinted {
		partitions := byOwner[h.Owner]
		partitions.Add(h.Partition)
		byOwner[h.Owner] = partitions
	}
	return byOwner
}

// encodeRootHashes encodes the RootHash of each local partition, over the buckets that have this
// n_val, as runs. If only is set, the hashes of all other partitions are unknown.
func (s *Surveyor) encodeRootHashes(partitions, nVal int, only *uint16) (b []byte) {
	var previous RootHash
	for p := range partitions {
		hash := HashUnknown
		if only == nil || *only == uint16(p) {
			hash = s.localHash(uint16(p), nVal)
		}

		switch {
		case p > 0 && hash == previous && b[len(b)-1] < maxRunLen:
			b[len(b)-1]++
		default:
			b = append(binary.BigEndian.AppendUint64(b, uint64(hash)), 1)
		}
		previous = hash
	}
	return b
}

func (s *Surveyor) localHash(partition uint16, nVal int) RootHash {
	root, isKnown := s.RootHash(partition, nVal)

	switch {
	case s.IsUnavailable(partition): // This check comes last, so that it also catches a recovery that started while the hash was read.
		return HashRecovering
	case !isKnown:
		return HashUnknown
	}
	return RootHash(root)
}

// Collect asks all reachable members for their state, and returns one entry for each member of the
// ring. If a member has different n_vals or declares the index differently, Collect also merges that
// member's bucket properties into the local ones. A member that fails or exceeds stateTimeout is
// marked as unresponsive. Collect implements [Config.Survey].
func (s *Surveyor) Collect(ctx context.Context, v *cluster.View, q Question) []MemberState {
	q.AcceptsRuns = len(q.NVals) > 0
	members := v.Ring.Members()
	states := make([]MemberState, len(members))

	var peers []string
	for i, m := range members {
		switch {
		case i == v.Self:
			states[i] = s.localState(q).toMemberState()
		case v.Usable(i):
			peers = append(peers, m.UUID)
		default:
			states[i].Down = true
		}
	}

	results := rpc.Survey(ctx, v, peers, stateTimeout, func(ctx context.Context, member string) (MemberState, error) {
		return s.askMember(ctx, v, member, q)
	})
	for _, r := range results {
		i, _ := v.Ring.Index(r.Node)
		states[i] = r.Response

		if r.Err != nil {
			s.Logger.Debug("could not ask a member whether its replicas are up to date", "member", members[i].Name, "err", r.Err)
			states[i] = MemberState{Unresponsive: true}
		}
	}
	return states
}

func (s *Surveyor) askMember(ctx context.Context, v *cluster.View, member string, q Question) (MemberState, error) {
	resp, err := stateEndpoint.Call(ctx, s.Call, member, q)
	if err != nil {
		return MemberState{}, err
	}

	state := resp.toMemberState()
	if state.IsPrevious {
		if err := s.completePreviousState(ctx, v, member, q, resp.HintOwners, &state); err != nil {
			return MemberState{}, err
		}
	}

	// This node may have missed a change, for example while it was starting. Gossip would deliver that
	// change too late for this read.
	hasOtherIndex := state.Index != nil && state.Index.Differs
	if hasOtherIndex || resp.NValsHash != s.NValsHash() {
		err = s.FetchProps(ctx, member)
	}
	return state, err
}
