package scan

import (
	"context"
	"encoding/binary"
	"log/slog"
	"math"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
)

// stateTimeout is how long a listing waits for the members to report the state of their replicas.
// The listing does not read a member that has not responded by then, unless that member is busy: see [rpc.Survey].
const stateTimeout = time.Second

// stateRequest asks a member for the state of its replicas.
type stateRequest struct {
	NVals []int `json:"levels"` // the n_vals for which the response should include root hashes
	// AcceptsRuns is always set, because [cluster.PreviousRelease] responds in another form otherwise.
	AcceptsRuns bool `json:"runs,omitempty"`
}

// stateResponse describes a member's hints and replicas.
type stateResponse struct {
	HintOwners []string `json:"hints,omitempty"` // UUIDs of the owners for which the member stores hints
	NValsHash  uint64   `json:"n_vals"`          // a hash of all n_vals
	// HashRuns has, by n_val, the RootHash of each partition in a run-length encoding. A member of a large cluster has the same hash
	// for all the partitions that it does not own.
	HashRuns map[int][]byte `json:"runs,omitempty"`
}

// A run is a RootHash of 8 bytes, followed by one byte with the number of consecutive partitions that have that hash.
const (
	runBytes  = 9
	maxRunLen = 255
)

var stateEndpoint = rpc.Endpoint[stateRequest, stateResponse]{
	Kind: cluster.KindReplicaState, Data: rpc.ServesPartitions,
	Request: rpc.JSON[stateRequest](), Response: rpc.JSON[stateResponse](),
}

// toReplicaState converts the response, and decodes its root hashes.
func (r stateResponse) toReplicaState() ReplicaState {
	s := ReplicaState{HintsFor: r.HintOwners, RootHashes: map[int][]RootHash{}}
	for nVal, b := range r.HashRuns {
		var hashes []RootHash
		for ; len(b) >= runBytes && len(hashes) <= math.MaxUint16; b = b[runBytes:] {
			for range b[runBytes-1] {
				hashes = append(hashes, RootHash(binary.BigEndian.Uint64(b)))
			}
		}
		s.RootHashes[nVal] = hashes
	}
	return s
}

// StateService reports the state of the local replicas to peers, and collects the state of all
// members for a listing. All fields are required.
type StateService struct {
	View func() *cluster.View // returns nil before the ring is known
	Call cluster.Call
	// HintOwners returns the UUIDs of the owners for which this node stores hints.
	HintOwners func() []string
	// RootHash returns the root hash of the local Merkle tree for a partition and an n_val, if it
	// is known.
	RootHash func(partition uint16, nVal int) (sum uint64, ok bool)
	// IsUnavailable reports whether the local replica of a partition is recovering or stale.
	IsUnavailable func(partition uint16) bool
	// NValsHash returns a hash of the n_vals of all buckets.
	NValsHash func() uint64
	// FetchProps fetches a member's bucket properties and merges them into the local ones.
	FetchProps func(ctx context.Context, member string) error
	Logger     *slog.Logger
}

// Register registers the endpoint that reports the state of the local replicas.
func (s *StateService) Register(server *rpc.Server) {
	stateEndpoint.Handle(server, func(_ context.Context, _ string, req stateRequest) (stateResponse, error) {
		return s.localState(req), nil
	})
}

// localState describes this node's hints, and its replicas for the requested n_vals.
func (s *StateService) localState(req stateRequest) stateResponse {
	resp := stateResponse{HintOwners: s.HintOwners(), NValsHash: s.NValsHash()}
	if v := s.View(); v != nil && len(req.NVals) > 0 {
		resp.HashRuns = make(map[int][]byte, len(req.NVals))
		for _, nVal := range req.NVals {
			resp.HashRuns[nVal] = s.encodeRootHashes(v.Ring.Partitions(), nVal)
		}
	}
	return resp
}

// encodeRootHashes encodes the RootHash of each local partition, over the buckets that have this
// n_val, as runs.
func (s *StateService) encodeRootHashes(partitions, nVal int) (b []byte) {
	var previous RootHash
	for p := range partitions {
		partition, hash := uint16(p), HashUnknown
		if root, ok := s.RootHash(partition, nVal); ok {
			hash = RootHash(root)
		}
		// This check comes last, so that it also catches a recovery that started while the hash was
		// read.
		if s.IsUnavailable(partition) {
			hash = HashRecovering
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

// Collect asks all reachable members for the state of their replicas, and returns one entry for
// each member of the ring. If a member has different n_vals, Collect also merges that member's
// bucket properties into the local ones. A member that fails or exceeds stateTimeout is marked as
// unresponsive. Collect implements [Config.ReplicaStates].
func (s *StateService) Collect(ctx context.Context, v *cluster.View, nVals []int) []ReplicaState {
	members, req := v.Ring.Members(), stateRequest{NVals: nVals, AcceptsRuns: len(nVals) > 0}
	states := make([]ReplicaState, len(members))
	var peers []string
	for i, m := range members {
		switch {
		case i == v.Self:
			states[i] = s.localState(req).toReplicaState()
		case v.Usable(i):
			peers = append(peers, m.UUID)
		default:
			states[i].Down = true
		}
	}
	results := rpc.Survey(ctx, v, peers, stateTimeout, func(ctx context.Context, member string) (stateResponse, error) {
		resp, err := stateEndpoint.Call(ctx, s.Call, member, req)
		if err == nil && resp.NValsHash != s.NValsHash() {
			// This node may have missed a change of an n_val, for example while it was starting.
			// Gossip would deliver that change too late for this listing.
			err = s.FetchProps(ctx, member)
		}
		return resp, err
	})
	for _, r := range results {
		i, _ := v.Ring.Index(r.Node)
		if r.Err != nil {
			s.Logger.Debug("could not ask a member whether its replicas are up to date", "member", members[i].Name, "err", r.Err)
			states[i].Unresponsive = true
			continue
		}
		states[i] = r.Response.toReplicaState()
	}
	return states
}
