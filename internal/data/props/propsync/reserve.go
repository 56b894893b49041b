package propsync

import (
	"context"
	"maps"
	"sync"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/props"
)

const (
	reserveTimeout = 3 * time.Second
	releaseTimeout = time.Second
	// reservationTime is how long a member keeps a name free for the deciding member, which may have
	// crashed. It covers the responses of the other members and the push of the new type.
	reservationTime = reserveTimeout + pushTimeout + time.Second
	// reservationPoll is the interval at which a request checks whether a reserved name is free again.
	reservationPoll = 10 * time.Millisecond
)

// reserveEndpoint asks a member whether it knows a bucket type. A member that does not know the type
// reserves the name for the sender.
var reserveEndpoint = rpc.Endpoint[reserveRequest, reserveResponse]{
	Kind: cluster.KindReserveType, Data: rpc.NoObjects, MaxServeTime: reserveTimeout,
	Request: rpc.JSON[reserveRequest](), Response: rpc.JSON[reserveResponse](),
}

type reserveRequest struct {
	Type    string `json:"type"`
	Release bool   `json:"release,omitempty"` // ends the sender's reservation instead
	Claim   bool   `json:"claim,omitempty"`   // claims a built-in name instead; see automatic.go
}

type reserveResponse struct {
	Delta []byte `json:"delta,omitempty"` // the type's properties, if the member knows the type
}

// reservations holds the names of the bucket types that a deciding member is creating. This node
// creates no type with such a name. Reservations are not saved, so a restart ends them.
type reservations struct {
	mu     sync.Mutex // also held while this node creates a type
	byName map[string]reservation
}

type reservation struct {
	member string
	until  time.Time
}

// holder returns the UUID of the member that has reserved a name, or "". The caller must hold mu.
func (r *reservations) holder(name string, now time.Time) string {
	if held := r.byName[name]; now.Before(held.until) {
		return held.member
	}
	return ""
}

// reserve reserves a name for a member, and forgets the reservations that have expired. The caller
// must hold mu.
func (r *reservations) reserve(name, member string, now time.Time) {
	if r.byName == nil {
		r.byName = make(map[string]reservation)
	}
	maps.DeleteFunc(r.byName, func(_ string, held reservation) bool { return !now.Before(held.until) })
	r.byName[name] = reservation{member, now.Add(reservationTime)}
}

// lockName locks the reservations once the type exists, or its name is free or reserved for member,
// which may be "". The caller must unlock s.names.mu unless there is an error.
func (s *Service) lockName(ctx context.Context, typ, member string) error {
	for {
		s.names.mu.Lock()
		if holder := s.names.holder(typ, time.Now()); holder == "" || holder == member || s.Props.Set().HasType(typ) {
			return nil
		}
		s.names.mu.Unlock()
		if timeutil.Sleep(ctx, reservationPoll) != nil {
			return cannotCreate(typ, "another request is creating a type with this name; try again")
		}
	}
}

// serveReserve responds with the type if this node knows it, and otherwise reserves its name.
func (s *Service) serveReserve(ctx context.Context, from string, req reserveRequest) (reserveResponse, error) {
	if req.Claim {
		return s.serveClaim(req.Type)
	}
	if req.Release {
		s.names.mu.Lock()
		defer s.names.mu.Unlock()
		if s.names.holder(req.Type, time.Now()) == from {
			delete(s.names.byName, req.Type)
		}
		return reserveResponse{}, nil
	}
	if err := s.lockName(ctx, req.Type, from); err != nil {
		return reserveResponse{}, err
	}
	defer s.names.mu.Unlock()
	delta := s.Props.Set().EncodeType(req.Type)
	if delta == nil {
		s.names.reserve(req.Type, from, time.Now())
	}
	return reserveResponse{Delta: delta}, nil
}

// applyLocally saves changes on this node. The creation of a plain type waits
// while its name is reserved. If a type with a data type has been created in the meantime, the change
// is checked against that type like any later change.
func (s *Service) applyLocally(ctx context.Context, changes []props.Change) error {
	if len(changes) == 1 && changes[0].CreatesType(s.Props.Set()) {
		ctx, cancel := context.WithTimeout(ctx, createTimeout)
		defer cancel()
		typ, _, _ := changes[0].Target()
		if err := s.lockName(ctx, typ, ""); err != nil {
			return err
		}
		defer s.names.mu.Unlock()
	}
	_, err := s.Props.Apply(changes...)
	return err
}
