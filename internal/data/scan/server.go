package scan

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/ring"
)

// Store gives access to the names of the local records.
type Store interface {
	// Names calls read on the caller's goroutine with a Walker over a snapshot, and returns read's
	// error.
	Names(read func(Walker) error) error
	// AwaitWrites blocks until new snapshots include all writes that were submitted before the call.
	AwaitWrites() error
}

const pageTime = 50 * time.Millisecond

// A page that waits for the disk, or that has taken slowPageTime, no longer counts towards
// ServerConfig.MaxConcurrent, unless there are already maxSlowPages such pages.
const (
	slowPageTime = 4 * pageTime
	maxSlowPages = 32
)

// maxQueueTime is below the default of Config.PageTimeout, so that a coordinator does not take a busy member for an
// unresponsive one.
const maxQueueTime = 4 * time.Second

var errBusy = errors.New("the node is busy with too many other lists")

// ServerConfig configures a Server. Zero limits select the defaults.
type ServerConfig struct {
	View          func() *cluster.View // returns nil before the ring is known
	IsUnavailable func(uint16) bool    // whether the local replica of a partition is recovering or stale
	Store         Store
	// Hints is like Store.Names for the hints that this node stores for an owner. It returns an error
	// if the hints must not be served.
	Hints func(owner string, read func(Walker) error) error

	// MaxConcurrent limits the number of pages that are built at once. The default is half of the
	// CPUs, and at least 1, which leaves the other half for client requests.
	MaxConcurrent int
	// MaxWaiting limits the number of queued requests. Further requests get a busy response, which
	// the coordinator retries. The default is 1024.
	MaxWaiting int

	// A page ends when it reaches pageTime or one of the following limits, so that a listing over
	// many tombstones still gets timely responses. A merged page reads at least one record of each
	// partition, unless that record is large.
	PageRecords int   // records read; default 50,000
	PageRead    int64 // bytes read; default 32 MiB
}

// WithDefaults returns c with each zero limit set to its default.
func (c ServerConfig) WithDefaults() ServerConfig {
	c.MaxConcurrent = cmp.Or(c.MaxConcurrent, max(1, runtime.GOMAXPROCS(0)/2))
	c.MaxWaiting = cmp.Or(c.MaxWaiting, 1024)
	c.PageRecords = cmp.Or(c.PageRecords, 50_000)
	c.PageRead = cmp.Or(c.PageRead, 32<<20)
	return c
}

// Server serves pages of local names to coordinators, including the one on this node. It is safe
// for concurrent use.
type Server struct {
	cfg     ServerConfig
	slots   chan struct{} // semaphore for the pages that are being built
	waiting atomic.Int64
	scratch sync.Pool // of *scratch

	slowSlots chan struct{} // replaces slots for the slow pages
	active    activePages

	awaitTurn     chan struct{} // held during Store.AwaitWrites
	awaitsStarted atomic.Uint64 // numbers the calls of Store.AwaitWrites
	lastAwaitDone uint64        // the number of the latest successful call; guarded by awaitTurn

	pages, busy atomic.Uint64
}

// ServerStats counts the requests of a Server since its creation.
type ServerStats struct {
	Pages uint64 // requests served, including refusals
	Busy  uint64 // requests rejected because the queue was full or slow
}

// Stats returns the current counters. It does not block.
func (s *Server) Stats() ServerStats { return ServerStats{s.pages.Load(), s.busy.Load()} }

// NewServer returns a server for the local records.
func NewServer(cfg ServerConfig) *Server {
	cfg = cfg.WithDefaults()
	s := &Server{cfg: cfg, slots: make(chan struct{}, cfg.MaxConcurrent), awaitTurn: make(chan struct{}, 1)}
	s.slowSlots = make(chan struct{}, maxSlowPages)
	s.scratch.New = func() any { return new(scratch) }
	return s
}

// Serve handles one encoded page request. It waits for a free slot, and then works for at most
// pageTime plus the time to enter each partition. If MaxWaiting requests are already waiting,
// or if no slot becomes free within maxQueueTime, it responds that the node is busy. It returns an
// error if the request is malformed, ctx is done or the store is closed. A refusal is not an error,
// but part of the response.
func (s *Server) Serve(ctx context.Context, payload []byte) ([]byte, error) {
	req, err := decodeRequest(payload)
	if err != nil {
		return nil, err
	}
	switch err := s.acquireSlot(ctx, &req); {
	case errors.Is(err, errBusy):
		s.busy.Add(1)
		return (&response{status: statusBusy}).encode(), nil
	case err != nil:
		return nil, err
	}

	page := &activePage{request: payload, slot: concurrent.HoldSlot(s.slots, s.slowSlots, slowPageTime), start: time.Now()}
	defer page.slot.Release()
	s.active.add(page)
	defer s.active.remove(page)

	s.pages.Add(1)
	mem := s.scratch.Get().(*scratch)
	defer s.scratch.Put(mem)
	resp, err := s.buildResponse(&req, mem, page)
	if err != nil {
		return nil, err
	}
	return resp.encode(), nil // encode copies the names out of mem.
}

// acquireSlot waits until the page may be built. Unless it fails, the caller must then receive from s.slots.
func (s *Server) acquireSlot(ctx context.Context, req *request) error {
	defer s.waiting.Add(-1)
	if s.waiting.Add(1) > int64(s.cfg.MaxWaiting) {
		return errBusy
	}

	// A write that other replicas have acknowledged may still be queued in the local store. A client that writes and then
	// lists must see that write, so the first page of a stream waits for the queue. It holds no slot meanwhile, because
	// the node could otherwise serve only one list per slot and commit.
	if req.firstPage && req.hintsFor == "" {
		if err := s.awaitWrites(ctx); err != nil {
			return err
		}
	}

	select {
	case s.slots <- struct{}{}:
		return nil
	case <-time.After(maxQueueTime):
		return errBusy
	case <-ctx.Done():
		return ctx.Err()
	}
}

// awaitWrites returns after a call of Store.AwaitWrites that started later than awaitWrites itself. Concurrent requests share
// such a call, because each call ends a batch of the store's writes.
func (s *Server) awaitWrites(ctx context.Context) error {
	startedEarlier := s.awaitsStarted.Load()
	select {
	case s.awaitTurn <- struct{}{}:
		defer func() { <-s.awaitTurn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if s.lastAwaitDone > startedEarlier {
		return nil
	}

	number := s.awaitsStarted.Add(1)
	if err := s.cfg.Store.AwaitWrites(); err != nil {
		return err
	}
	s.lastAwaitDone = number
	return nil
}

// buildResponse returns the requested page, or a refusal.
func (s *Server) buildResponse(req *request, mem *scratch, page *activePage) (resp response, err error) {
	cost := budget{time: pageTime, records: s.cfg.PageRecords, bytesRead: s.cfg.PageRead}
	read := func(w Walker) error {
		resp, err = buildPage(req, w, cost, mem, page)
		return err
	}
	if req.hintsFor != "" {
		// A hint is valid under every ring, and the node need not own its partition.
		err = s.cfg.Hints(req.hintsFor, read)
		return resp, err
	}
	if resp := s.checkRequest(req); resp != nil {
		return *resp, nil
	}
	if err := s.cfg.Store.Names(read); err != nil {
		return response{}, err
	}
	// Check again. A partition that is recovering now may have been incomplete during the walk, and
	// a partition that has moved to other owners may have been deleted.
	if resp := s.checkRequest(req); resp != nil {
		return *resp, nil
	}
	return resp, nil
}

// checkRequest returns a refusal if this node must not serve the request, and nil otherwise. It
// checks ownership under the ring version of the request.
func (s *Server) checkRequest(req *request) *response {
	v := s.cfg.View()
	if v == nil {
		return &response{status: statusRefused, reason: "the node has not joined a cluster yet"}
	}
	r := v.At(req.ringVersion)
	if r == nil {
		return &response{status: statusRefused, reason: "the node has a different ring version"}
	}
	if list := s.refusedPartitions(r, v.SelfIn(r), req); len(list) > 0 {
		return &response{refused: list}
	}
	return nil
}

// refusedPartitions returns the requested partitions that this node must not serve, because they
// are recovering or because it does not serve their reads under ring r. self is this node's index
// in r. A future owner is still receiving the data, and a former owner may soon miss writes.
func (s *Server) refusedPartitions(r *ring.Ring, self int, req *request) (list []refusal) {
	for i, p := range req.partitions {
		isUnreadOwner := r.Also() != nil && r.Also().Owns(self, p, req.nVal)
		switch {
		case req.asUnreadOwner && isUnreadOwner: // The coordinator expects an incomplete copy.
		case !slices.Contains(r.ReadOwners(p, req.nVal), self):
			list = append(list, refusal{i, "the node does not own the partition"})
		case s.cfg.IsUnavailable(p):
			list = append(list, refusal{i, "the node is recovering, and may lack acknowledged writes until anti-entropy has finished"})
		}
	}
	return list
}

// PageEndpoint requests one page of a member's names. [Server.Serve] is its handler. It holds the
// grace period, so that revalidation cannot finish between the walk and the handler's final check.
var PageEndpoint = rpc.RawEndpoint{
	Kind: cluster.KindListPage, Data: rpc.ServesPartitions, MaxServeTime: time.Minute, HoldGrace: true,
	Request: rpc.Bytes(), Response: rpc.Bytes(),
}
