package scan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// Store gives access to the local records. [LocalStore] implements it.
type Store interface {
	// Walk calls read on the caller's goroutine with a Walker over a snapshot, and returns read's
	// error. The Walker has the hints for the owner hintsFor, or the local records if that is "".
	// Walk returns an error if the hints must not be served.
	Walk(hintsFor string, read func(Walker) error) error
	// Get returns the objects of the first names, at least one. It stops at maxBytes, or if the disk is slow.
	Get(partitions []uint16, names []string, maxBytes int, onDiskWait func()) ([]vclock.Object, error)
	// HintOwners returns the UUIDs of the owners for which there are hints.
	HintOwners() []string
}

// ServerConfig configures a Server. Zero limits select the defaults.
type ServerConfig struct {
	View          func() *cluster.View // returns nil before the ring is known
	IsUnavailable func(uint16) bool    // whether the local replica of a partition is recovering or stale
	Store         Store
	// IsInternal, if set, recognizes the names of records that are no user's data, and that [Coordinator.Records] omits.
	IsInternal func(name string) bool
	// FindHits fills a page from a local index.
	FindHits func(*HitPage) error

	// MaxConcurrent limits the number of pages of lists that are built at once. The default is half of the
	// CPUs, and at least 1, which leaves the other half for client requests.
	MaxConcurrent int
	// MaxWaiting limits the number of queued requests in each lane. Further requests get a busy response, which
	// the coordinator retries. The default is 1024.
	MaxWaiting int

	// A page ends when it reaches pageTime or one of the following limits, so that a list over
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

// A backup asks for several partitions at once, and a short page would make a small block in its file.
const (
	concurrentRecordPages = 8
	recordPageTime        = time.Second
)

// Server serves pages of the local records to coordinators, including the one on this node. It is safe
// for concurrent use.
type Server struct {
	cfg                     ServerConfig
	lists, queries, backups *lane
	scratch                 sync.Pool // of *scratch
	active                  activePages

	pages, busy atomic.Uint64
}

// NewServer returns a server for the local records.
func NewServer(cfg ServerConfig) *Server {
	cfg = cfg.WithDefaults()
	s := &Server{cfg: cfg}
	s.lists = newLane(cfg.MaxConcurrent, cfg.MaxWaiting)
	s.queries = newLane(max(2, cfg.MaxConcurrent), cfg.MaxWaiting)
	s.backups = newLane(concurrentRecordPages, cfg.MaxWaiting)
	s.scratch.New = func() any { return new(scratch) }
	return s
}

// pageEndpoint holds the grace period, so that revalidation cannot finish between the walk and the handler's final check.
var pageEndpoint = rpc.RawEndpoint{
	Kind: cluster.KindRangePage, Data: rpc.ServesPartitions, MaxServeTime: time.Minute, HoldGrace: true,
	Request: rpc.Bytes(), Response: rpc.Bytes(),
}

// Register registers the endpoints through which coordinators read this node.
func (s *Server) Register(server *rpc.Server) {
	pageEndpoint.Handle(server, func(ctx context.Context, _ string, request []byte) ([]byte, error) {
		return s.Serve(ctx, request)
	})
	idleEndpoint.Handle(server, func(_ context.Context, _ string, request []byte) (time.Duration, error) {
		return s.IdleTime(request)
	})
	fetchEndpoint.Handle(server, s.serveFetch)
	s.registerForPrevious(server)
}

// ServerStats counts the requests of a Server since its creation.
type ServerStats struct {
	Pages uint64 // requests for the pages of lists that were served, including refusals
	Busy  uint64 // requests rejected because the queue was full or slow
}

// Stats returns the current counters. It does not block.
func (s *Server) Stats() ServerStats { return ServerStats{s.pages.Load(), s.busy.Load()} }

// HasWaitingPages reports whether any page of a list waits for a slot.
func (s *Server) HasWaitingPages() bool { return s.lists.waiting.Load() > 0 }

// Serve handles one encoded page request. It waits for a free slot, and then works for at most
// pageTime plus the time to enter each partition. If MaxWaiting requests are already waiting,
// or if no slot becomes free within maxQueueTime, it responds that the node is busy. It returns an
// error if the request is malformed, ctx is done or the store is closed. A refusal is not an error,
// but part of the response.
func (s *Server) Serve(ctx context.Context, payload []byte) (encoded []byte, err error) {
	req, err := decodeRequest(payload)
	if err != nil {
		return nil, err
	}

	err = s.servePage(ctx, &req, payload, func(resp *response) { encoded = resp.encode() })
	return encoded, err
}

// servePage implements Serve for a decoded request. The response is valid only during the call of use.
func (s *Server) servePage(ctx context.Context, req *request, payload []byte, use func(*response)) error {
	lane := s.laneOf(req.mode)
	slot, err := lane.enter(ctx)
	if errors.Is(err, errBusy) {
		s.busy.Add(1)
		use(&response{status: statusBusy})
		return nil
	}
	if err != nil {
		return err
	}
	defer slot.Release()

	page := &activePage{request: payload, slot: slot, start: time.Now()}
	s.active.add(page)
	defer s.active.remove(page)

	if lane == s.lists {
		s.pages.Add(1)
	}
	mem := s.scratch.Get().(*scratch)
	defer s.scratch.Put(mem)

	resp, err := s.buildResponse(req, mem, page)
	if err == nil {
		use(&resp)
	}
	return err
}

func (s *Server) laneOf(m mode) *lane {
	switch m {
	case indexHits:
		return s.queries
	case records:
		return s.backups
	}
	return s.lists
}

// buildResponse returns the requested page, or a refusal.
func (s *Server) buildResponse(req *request, mem *scratch, page *activePage) (response, error) {
	cost := budget{time: pageTime, records: s.cfg.PageRecords, bytesRead: s.cfg.PageRead}
	if req.mode == records {
		cost.time = recordPageTime
	}
	builder := newPageBuilder(req, cost, mem, page)
	builder.isInternal = s.cfg.IsInternal

	if req.hintsFor != "" { // A hint is valid under every ring, and the node need not own its partition.
		return builder.walk(s.cfg.Store)
	}

	v := s.cfg.View()
	if refusal := s.checkRequest(v, req); refusal != nil {
		return *refusal, nil
	}

	var resp response
	var err error
	if req.mode == indexHits {
		resp, err = builder.findHits(v.At(req.ringVersion), s.cfg.FindHits)
	} else {
		builder.isMisplaced = misplacedUnder(v, req)
		resp, err = builder.walk(s.cfg.Store)
	}

	// Check again. A partition that is recovering now may have been incomplete during the walk, and
	// a partition that has moved to other owners may have been deleted.
	if refusal := s.checkRequest(s.cfg.View(), req); refusal != nil {
		return *refusal, nil
	}
	return resp, err
}

// misplacedUnder returns a function that recognizes the records of a page whose reads this node does
// not serve, and which therefore miss writes and deletes. It returns nil if there can be none.
func misplacedUnder(v *cluster.View, req *request) func(name string) bool {
	if req.mode != records || len(v.Levels) < 2 {
		return nil
	}

	r := v.At(req.ringVersion)
	self := v.SelfIn(r)
	return func(name string) bool { return !slices.Contains(r.ReadOwners(req.partitions[0], v.N(name)), self) }
}

// isHiddenRecord reports whether a page in mode records omits the named record.
func (p *pageBuilder) isHiddenRecord(name []byte) bool {
	return p.isInternal != nil && p.isInternal(string(name)) || p.isMisplaced != nil && p.isMisplaced(string(name))
}

// checkRequest returns a refusal if this node must not serve the request, and nil otherwise. It
// checks ownership under the ring version of the request.
func (s *Server) checkRequest(v *cluster.View, req *request) *response {
	if v == nil {
		return &response{status: statusRefused, reason: "the node has not joined a cluster yet"}
	}

	r := v.At(req.ringVersion)
	switch {
	case r == nil:
		return &response{status: statusRefused, reason: "the node has a different ring version"}
	case req.mode == records && req.placement != v.Placement:
		return &response{status: statusRefused, reason: "the node has different n_val settings in its bucket properties"}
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
		isUnreadOwner := req.asUnreadOwner && r.Also() != nil && r.Also().Owns(self, p, req.nVal)
		switch {
		case isUnreadOwner: // The coordinator expects an incomplete copy.
		case !slices.Contains(r.ReadOwners(p, req.nVal), self):
			list = append(list, refusal{i, "the node does not own the partition"})
		case s.cfg.IsUnavailable(p):
			list = append(list, refusal{i, "the node is recovering, and may lack acknowledged writes until anti-entropy has finished"})
		}
	}
	return list
}

// ReadPartitions calls read in the lane of queries. It fails unless this node may serve the partitions,
// both before and after the call. read should call onDiskWait if it finds that it waits for the disk.
func (s *Server) ReadPartitions(ctx context.Context, ringVersion uint64, nVal int, partitions []uint16, read func(onDiskWait func()) error) error {
	slot, err := s.queries.enter(ctx)
	if err != nil {
		return err
	}
	defer slot.Release()

	req := &request{ringVersion: ringVersion, nVal: nVal, partitions: partitions}
	if refusal := s.checkRequest(s.cfg.View(), req); refusal != nil {
		return refusal.toError(req)
	}
	if err := read(slot.Yield); err != nil {
		return err
	}
	if refusal := s.checkRequest(s.cfg.View(), req); refusal != nil {
		return refusal.toError(req)
	}
	return nil
}

// toError returns an error if the response to req has no page, and nil otherwise.
func (resp *response) toError(req *request) error {
	switch {
	case resp.status == statusBusy:
		return errBusy
	case resp.status == statusRefused:
		return errors.New(resp.reason)
	case len(resp.refused) > 0:
		return fmt.Errorf("partition %d: %s", req.partitions[resp.refused[0].index], resp.refused[0].reason)
	}
	return nil
}
