package antientropy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
)

const (
	// sessionIdleTimeout is the time without a request after which an inbound session loses its
	// slot, because the member that started it may have crashed.
	sessionIdleTimeout = 15 * time.Second
	// maxRequestsPerSession limits the requests of one session that are served concurrently.
	maxRequestsPerSession = 64
	// serveTimeout limits how long a request waits for the throttle. A page normally ends much
	// earlier.
	serveTimeout = 8 * time.Second
	// maxTreesPerRequest limits the trees in a roots request, and thereby the size of its response.
	maxTreesPerRequest = 8192
	// maxHashGroups limits the groups of 32 hashes in one response, so that they fit into
	// maxPageBytes.
	maxHashGroups = maxPageBytes / (fanout * 8)
	// maxFetchKeys and maxFetchBytes limit the number and the total size of the names in a fetch
	// request.
	maxFetchKeys  = 256
	maxFetchBytes = 128 << 10
)

// An inboundSession is a session that another member has started with this node. The member's first
// request opens it implicitly, and an end request or the idle timeout closes it.
type inboundSession struct {
	lastActive time.Time
	inFlight   int
}

// inboundSessions limits the sessions and requests that this node serves.
type inboundSessions struct {
	limit    int // Config.MaxExchanges
	serving  sync.WaitGroup
	mu       sync.Mutex // no other lock is taken while mu is held
	closed   bool
	sessions map[string]*inboundSession // by member
}

func (in *inboundSessions) close() {
	in.mu.Lock()
	in.closed = true
	in.mu.Unlock()
	in.serving.Wait()
}

// A refusal is a response that declines a request and gives the reason. It does not mean that
// either node has failed.
type refusal struct {
	outcome outcome
	text    string
}

func (r *refusal) Error() string { return "antientropy: " + r.text }

// newRefusal returns a refusal with outcomeRefused, which makes the peer abort its session.
func newRefusal(format string, args ...any) error {
	return &refusal{outcomeRefused, fmt.Sprintf(format, args...)}
}

var (
	errBusy    = &refusal{outcomeBusy, "too many concurrent anti-entropy sessions"}
	errNoTrees = &refusal{outcomeBusy, "the Merkle trees of the partition are being rebuilt"}
	errClaimed = &refusal{outcomeClaimed, "the partition is already being repaired with another member"}
)

// Sum returns the root hash of a partition's tree for n_val n, as of some moment during the call.
// Owners with equal sums have equal objects. ok is false if the partition has no valid trees, or no
// bucket has that n_val.
//
// Key listings use the sums: if enough owners have the same sum, it is sufficient to read one of
// them.
func (m *Manager) Sum(partition uint16, n int) (sum uint64, ok bool) {
	p, current := m.trees.localPartition(partition), m.currentPlacement()
	if p == nil || current == nil || !slices.Contains(current.view.Levels, n) {
		return 0, false
	}
	ok = p.readTree(n, func(t *tree) { sum = t.root.hash() })
	return sum, ok
}

// endpoints are the requests of an anti-entropy session. Hashes cannot resurrect a deleted value,
// so a node with a stale store still compares its Merkle trees.
var endpoints = []rpc.RawEndpoint{
	rpc.Raw(cluster.KindRoots, rpc.NoObjects),
	rpc.Raw(cluster.KindBranches, rpc.NoObjects),
	rpc.Raw(cluster.KindLeaves, rpc.NoObjects),
	rpc.Raw(cluster.KindHistory, rpc.ServesObjects),
	rpc.Raw(cluster.KindKeys, rpc.ServesObjects),
	rpc.Raw(cluster.KindFetch, rpc.ServesObjects),
	rpc.Raw(cluster.KindRescan, rpc.NoObjects),
	rpc.Raw(cluster.KindDirty, rpc.NoObjects),
	rpc.Raw(cluster.KindEndSession, rpc.NoObjects),
}

// Register registers [Manager.Serve] for the requests of anti-entropy sessions.
func (m *Manager) Register(s *rpc.Server) {
	rpc.HandleAll(s, func(_ context.Context, from string, kind cluster.Kind, payload []byte) ([]byte, error) {
		return m.Serve(from, kind, payload)
	}, endpoints...)
}

// Serve handles a session request from the member with the given UUID. The kinds range from
// [cluster.KindHistory] to [cluster.KindEndSession]. Serve blocks for a few seconds at most. It
// returns an error if the request is malformed, the store fails, or the Manager is closed. A
// refusal is encoded in the response instead.
func (m *Manager) Serve(from string, kind cluster.Kind, payload []byte) ([]byte, error) {
	// Check the limits before decoding the payload, so that a refusal costs a busy node little.
	done, err := m.inbound.admitRequest(from, kind)
	if err != nil {
		return encodeRefusal(err)
	}
	defer done()
	m.stats.bytesIn.Add(uint64(len(payload)))
	response, err := m.dispatchRequest(from, kind, payload)
	if err != nil {
		response, err = encodeRefusal(err)
	}
	m.stats.bytesOut.Add(uint64(len(response)))
	return response, err
}

// encodeRefusal converts a *refusal to a response with its outcome and reason. It returns any other
// error unchanged.
func encodeRefusal(err error) ([]byte, error) {
	r, ok := errors.AsType[*refusal](err)
	if !ok {
		return nil, err
	}
	return append([]byte{byte(r.outcome)}, r.text...), nil
}

// admitRequest registers a request as in flight. It fails if the Manager is closed, or if a limit
// on sessions or requests has been reached. The caller must call done after it has built the
// response. admitRequest opens the sender's inbound session if the request needs one, and closes
// that session for [cluster.KindEndSession].
func (in *inboundSessions) admitRequest(from string, kind cluster.Kind) (done func(), err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.closed {
		return nil, errClosed
	}
	// These requests are cheap, so they need no session slot.
	if kind == cluster.KindRescan || kind == cluster.KindDirty || kind == cluster.KindEndSession {
		// Free the slot for another member immediately.
		if kind == cluster.KindEndSession {
			delete(in.sessions, from)
		}
		in.serving.Add(1)
		return in.serving.Done, nil
	}
	s, err := in.inboundSessionLocked(from)
	if err != nil {
		return nil, err
	}
	s.inFlight++
	in.serving.Add(1)
	return func() {
		in.mu.Lock()
		s.inFlight--
		s.lastActive = time.Now()
		in.mu.Unlock()
		in.serving.Done()
	}, nil
}

// inboundSessionLocked returns the session of a member, and opens one if necessary. It returns
// errBusy if Config.MaxExchanges other sessions are open, or if the session has too many requests
// in flight.
//
// For example, n2 and n3 have sessions with this node, so n4 is refused and retries after about a
// second. If n2 crashes, its slot becomes free after sessionIdleTimeout.
func (in *inboundSessions) inboundSessionLocked(from string) (*inboundSession, error) {
	now := time.Now()
	s := in.sessions[from]
	if s == nil {
		// Idle sessions are expired only here, when a new session needs a slot.
		maps.DeleteFunc(in.sessions, func(_ string, s *inboundSession) bool {
			return s.inFlight == 0 && now.Sub(s.lastActive) > sessionIdleTimeout
		})
		if len(in.sessions) >= in.limit {
			return nil, errBusy
		}
		s = new(inboundSession)
		in.sessions[from] = s
	}
	if s.inFlight >= maxRequestsPerSession {
		return nil, errBusy
	}
	s.lastActive = now
	return s, nil
}

// dispatchRequest checks that the sender is another member with the same ring version, and passes
// the request to its handler. The error may be a *refusal.
func (m *Manager) dispatchRequest(from string, kind cluster.Kind, payload []byte) ([]byte, error) {
	r := newReader(payload)
	version := r.Uint(1<<64 - 1)
	if r.Err() != nil {
		return nil, r.Err()
	}
	p := m.currentPlacement()
	if p == nil {
		return nil, newRefusal("this node has no ring yet")
	}
	// The two nodes may disagree on the owners, so a response could be misleading.
	if localVersion := p.view.Ring.Version(); localVersion != version {
		return nil, newRefusal("the request uses ring version %d, but this node has version %d", version, localVersion)
	}
	member, ok := p.view.Ring.Index(from)
	if !ok || member == p.view.Self {
		return nil, newRefusal("%q is not another member of the ring", from)
	}
	rs := &responder{manager: m, placement: p, from: from, member: member}
	switch kind {
	case cluster.KindRoots:
		return rs.serveRoots(r)
	case cluster.KindBranches:
		return rs.serveBranches(r)
	case cluster.KindLeaves:
		return rs.serveLeaves(r)
	case cluster.KindHistory:
		return rs.serveHistory(r)
	case cluster.KindKeys:
		return rs.serveKeys(r)
	case cluster.KindFetch:
		return rs.serveFetch(r)
	case cluster.KindRescan:
		return rs.serveRescan(r)
	case cluster.KindDirty:
		return rs.serveDirtyMarks(r)
	case cluster.KindEndSession:
		return []byte{byte(outcomeOK)}, r.End()
	}
	return nil, fmt.Errorf("antientropy: unknown kind %d", kind)
}
