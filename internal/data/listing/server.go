package listing

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/ring"
)

// Store has this node's records.
type Store interface {
	// Names calls read with a walker at a snapshot, on the caller's goroutine, and returns its
	// error. With settled the snapshot has all writes that were given to the store before the call.
	Names(settled bool, read func(Walker) error) error
}

// ServerConfig is what a Server needs. A zero field means its default.
type ServerConfig struct {
	View   func() *cluster.View // nil before the ring is known
	Unsure func(uint16) bool    // this node may lack acknowledged objects of the partition
	Store  Store
	// Hints is like Store.Names for the hints that this node stores for an owner. It returns an error
	// if the hints must not be served.
	Hints func(owner string, read func(Walker) error) error

	// Pages is how many pages are made at once: half of the processors, at least 1. The other half
	// is left for clients' requests.
	Pages int
	// Waiting is how many requests may wait for their turn: 64. Others are answered busy, and the
	// list tries again.
	Waiting int

	// A page ends at the first of these bounds, so that a list over many tombstones also gets answers.
	// Of each partition that is merged, at least one record is read, unless it is large.
	PageTime    time.Duration // 50 ms
	PageRecords int           // records read: 50,000
	PageRead    int64         // bytes read: 32 MiB
}

// WithDefaults returns c with the default in each field that is zero.
func (c ServerConfig) WithDefaults() ServerConfig {
	c.Pages = cmp.Or(c.Pages, max(1, runtime.GOMAXPROCS(0)/2))
	c.Waiting = cmp.Or(c.Waiting, 64)
	c.PageTime = cmp.Or(c.PageTime, 50*time.Millisecond)
	c.PageRecords = cmp.Or(c.PageRecords, 50_000)
	c.PageRead = cmp.Or(c.PageRead, 32<<20)
	return c
}

// Server answers other nodes', and this node's own, requests for pages. It is safe for concurrent
// use and has no goroutine.
type Server struct {
	cfg     ServerConfig
	making  chan struct{} // a slot per page that is being made
	waiting atomic.Int64
	scratch sync.Pool // of *scratch

	pages, busy atomic.Uint64
}

// ServerStats counts what a Server has answered since it was made.
type ServerStats struct {
	Pages uint64 // made, refusals included
	Busy  uint64 // refused, as too many were being made
}

// Stats returns the counts as they are now. It does not block.
func (s *Server) Stats() ServerStats { return ServerStats{s.pages.Load(), s.busy.Load()} }

// NewServer returns a server of the records of this node.
func NewServer(cfg ServerConfig) *Server {
	cfg = cfg.WithDefaults()
	s := &Server{cfg: cfg, making: make(chan struct{}, cfg.Pages)}
	s.scratch.New = func() any { return new(scratch) }
	return s
}

// Serve answers one request. It blocks until it is the request's turn, and then for PageTime and
// one record. An error means that the request was malformed, ctx ended, or the store is closed. A
// refusal is no error: it is in the answer.
func (s *Server) Serve(ctx context.Context, payload []byte) ([]byte, error) {
	q, err := decodeRequest(payload)
	if err != nil {
		return nil, err
	}
	if s.waiting.Add(1) > int64(s.cfg.Waiting) {
		s.waiting.Add(-1)
		s.busy.Add(1)
		return (&answer{verdict: busy}).encode(), nil
	}
	select {
	case s.making <- struct{}{}:
		s.waiting.Add(-1)
	case <-ctx.Done():
		s.waiting.Add(-1)
		return nil, ctx.Err()
	}
	defer func() { <-s.making }()
	s.pages.Add(1)
	mem := s.scratch.Get().(*scratch)
	defer s.scratch.Put(mem)
	a, err := s.answer(&q, mem)
	if err != nil {
		return nil, err
	}
	return a.encode(), nil // copies the names out of mem
}

// answer makes the page, or a refusal.
func (s *Server) answer(q *request, mem *scratch) (a answer, err error) {
	cost := budget{time: s.cfg.PageTime, records: s.cfg.PageRecords, read: s.cfg.PageRead}
	read := func(w Walker) error {
		a, err = makePage(q, w, cost, mem)
		return err
	}
	if q.hintsFor != "" {
		// A hint is valid under every ring, and the node need not own its partition.
		err = s.cfg.Hints(q.hintsFor, read)
		return a, err
	}
	if a := s.refusal(q); a != nil {
		return *a, nil
	}
	// A write that other replicas have acknowledged may still wait in this node's store. A client that
	// writes and then lists must see it, so the first page that a list gets from here waits for it.
	if err := s.cfg.Store.Names(q.fresh, read); err != nil {
		return answer{}, err
	}
	// A partition that is in doubt now may have been so during the walk. Copies that others own by now may have gone.
	if a := s.refusal(q); a != nil {
		return *a, nil
	}
	return a, nil
}

// refusal returns why this node must not make the page, nil if it may. It judges by the ring that the list has.
func (s *Server) refusal(q *request) *answer {
	v := s.cfg.View()
	if v == nil {
		return &answer{verdict: refused, text: "the node has not joined a cluster yet"}
	}
	r := v.At(q.version)
	if r == nil {
		return &answer{verdict: refused, text: "the node has a different ring version"}
	}
	if list := s.unfit(r, v.SelfIn(r), q); len(list) > 0 {
		return &answer{refused: list}
	}
	return nil
}

// unfit returns the partitions of a request that this node, the member self of r, must not answer for. An owner that
// reads do not ask yet is still copying, and one that they no longer ask may soon lack writes.
func (s *Server) unfit(r *ring.Ring, self int, q *request) (list []refusal) {
	for i, p := range q.partitions {
		switch {
		case !slices.Contains(owners(r, q.n, p), self):
			list = append(list, refusal{i, "the node does not own the partition"})
		case s.cfg.Unsure(p):
			list = append(list, refusal{i, "the node is recovering, and may lack acknowledged writes until anti-entropy has finished"})
		}
	}
	return list
}

// PageEndpoint requests one page of a member's names. [Server.Serve] is its handler.
var PageEndpoint = rpc.RawEndpoint{
	Kind: cluster.KindPage, Data: rpc.ServesPartitions, MaxServeTime: time.Minute,
	Request: rpc.Bytes(), Response: rpc.Bytes(),
}
