package index

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/index/terms"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/scan"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// Config holds the dependencies of a [Service]. All fields are required, except for CacheBytes.
type Config struct {
	View  func() *cluster.View // returns nil before the ring is known
	Call  cluster.Call
	Store *storage.Store
	Props func() *props.Set
	// Ranges reads hits from the whole cluster. *scan.Coordinator implements it.
	Ranges interface {
		Hits(context.Context, scan.HitQuery, func([]scan.Hit) error) error
	}
	// Survey is [scan.Surveyor.Collect].
	Survey func(context.Context, *cluster.View, scan.Question) []scan.MemberState
	// ReadPartitions is [scan.Server.ReadPartitions].
	ReadPartitions func(ctx context.Context, ringVersion uint64, nVal int, partitions []uint16, read func(onDiskWait func()) error) error
	// Throttle blocks until background work that costs as much as transferring n objects may go on.
	Throttle func(ctx context.Context, n int) error
	// CacheBytes limits the cache of terms. The default is 32 MiB.
	CacheBytes int
	Logger     *slog.Logger
}

// Service maintains the indexes of a node, and serves queries. It is safe for concurrent use.
type Service struct {
	cfg         Config
	catalog     atomic.Pointer[catalog]
	paused      atomic.Pointer[[]ID] // see isPaused
	checked     checkedCache
	patterns    patternCache
	wakeBuilder chan struct{}
	stats       struct{ recordsIndexed, queries, failed, disputed atomic.Uint64 }

	mu struct {
		sync.Mutex
		set *props.Set // the properties that the catalog is up to date with
	}
}

// New returns a Service, and makes the store maintain the declared indexes. It must be called before the first write,
// or the store discards the indexes that it has.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg, wakeBuilder: make(chan struct{}, 1)}
	s.checked.maxBytes = cmp.Or(cfg.CacheBytes, 32<<20)
	s.PropertiesChanged()
	return s
}

// PropertiesChanged brings the indexes up to date with the bucket properties. It does not wait for the store.
func (s *Service) PropertiesChanged() { s.current() }

// current returns the current properties and their catalog.
func (s *Service) current() (*props.Set, *catalog) {
	s.mu.Lock()
	defer s.mu.Unlock()
	set := s.cfg.Props()
	if set == s.mu.set {
		return set, s.catalog.Load()
	}

	old := s.catalog.Load()
	c, err := cmp.Or(old, emptyCatalog).updated(s.mu.set, set)
	if err != nil {
		s.cfg.Logger.Error("ignoring invalid declarations of secondary indexes", "err", err)
	}
	if c != old {
		s.catalog.Store(c)
		s.cfg.Store.SetIndexer(c)
		concurrent.Wake(s.wakeBuilder)
	}
	s.mu.set = set
	return set, s.catalog.Load()
}

// ID identifies an index. It changes with the declaration.
type ID = storage.IndexID

// Query selects the keys of a bucket by the terms of one field.
type Query struct {
	Type, Bucket string
	Field        string     // in lower case, with a suffix that terms.KindOf accepts
	Low, High    terms.Term // of the field's kind; both belong to the range
	Regex        *terms.Pattern
	After        string // the Position of the last hit of the previous page, or ""
	Index        ID     // the Index of that hit, or 0 to accept any index of the field
	Limit        int    // the maximum number of hits, or 0 for all
	Values       bool   // whether the hits have their objects
	// Zone, if set, is this node's zone, and the only one that is read (see [coverage.Scope.Zone]). The query fails with a
	// *coverage.ScopeError if it cannot be local.
	Zone string
	// Gaps, if not nil, makes the query partial. A partition that may lack a write is added to Gaps and read from the remaining
	// owners. The query still fails if it only has to wait for a build.
	Gaps coverage.Gaps
	// Reserve, if set, makes the query start with small pages. Before each further round of pages, the query asks for the
	// memory of large pages, until Reserve grants it. The caller releases that memory when the query has ended.
	Reserve func(bytes int) bool
	// Warn, if set, receives sentences for the user before the first hit: BytesWarning, or that the whole index is empty.
	Warn func(sentence string)
	// MustExist makes the query of an empty index fail with an UnknownError, unless the bucket declares the index.
	MustExist bool
}

// BytesWarning is the warning for a pattern that matches bytes, although the terms have characters beyond ASCII.
const BytesWarning = "This term_regex matches bytes, and a character beyond ASCII has several; to match characters, start it with (*UTF8), or use /v1."

// Hit is a key with one of its terms.
type Hit struct {
	Term, Key string
	// Position orders the hits of a query, and lets another query continue after this hit.
	Position string
	// Index identifies the index that has the hit. It is 0 while a member could not continue a query with this id.
	Index ID
	// Object is set if the query asks for values. It is the merge of the replicas that were read, and must not be modified.
	Object vclock.Object
}

var (
	// ErrUndeclared means that a query names a _num field, which only a declaration can provide, and the bucket has none.
	ErrUndeclared = errors.New("index: the bucket does not declare this index")
	// ErrIndexChanged means that the field's declaration was added, changed or dropped after the query's first hits.
	ErrIndexChanged = errors.New("index: the declaration has changed during the query")
)

// IncompleteError means that too few replicas can be read to make a query complete. Its text is written for the user.
type IncompleteError struct {
	Field string
	// Building says that the query would succeed if the members had built the index. Done is the mean of their progress,
	// from 0 to 1.
	Building bool
	Done     float64
	Paused   []string // the members whose build waits for disk space
	// Gaps has the partitions that may lack a write, and Reasons explains why.
	Gaps    coverage.Gaps
	Reasons []string
}

func (e *IncompleteError) Error() string {
	if e.Building {
		text := fmt.Sprintf("index %s is being built: %d%%", e.Field, int(100*e.Done))
		if len(e.Paused) > 0 {
			text += "; the build waits for disk space on " + strings.Join(e.Paused, ", ")
		}
		return text
	}
	text := "the query cannot be complete at the moment"
	if len(e.Gaps) > 0 {
		return fmt.Sprintf("%s, because too few replicas of %d partitions can be read: %s; ask for partial results to get the readable hits",
			text, len(e.Gaps), strings.Join(e.Reasons, "; "))
	}
	return text + ": " + strings.Join(e.Reasons, "; ")
}

// Query calls visit on the caller's goroutine with batches of hits, sorted by term and then by key. A key comes once for
// each of its terms that matches. A batch is valid only during the call, and an error from visit stops the query and is
// returned. The other errors are those of ctx, scan.ErrNoRing, scan.ErrClosed, ErrUndeclared, ErrIndexChanged, UnknownError,
// terms.CostlyMatchError and *IncompleteError. Query may have visited hits before it fails.
// The caller must limit the number of concurrent queries.
func (s *Service) Query(ctx context.Context, q Query, visit func([]Hit) error) error {
	s.stats.queries.Add(1)
	r := newRun(s, q, visit)
	if _, c := s.current(); q.Warn != nil && q.Regex.MaySplitCharacters() && c.lookup(q.Type, q.Bucket, q.Field) == headersIndex {
		q.Warn(BytesWarning)
	}
	err := r.run(ctx)
	if err == nil && r.visited == 0 && len(q.Gaps) == 0 && q.Warn != nil {
		err = r.reportEmptyIndex(ctx)
	}
	if _, incomplete := errors.AsType[*IncompleteError](err); incomplete {
		s.stats.failed.Add(1)
	}
	return err
}

// Status is the state of a declared index in the cluster.
type Status struct {
	terms.Declaration
	OfType  bool // the bucket's type declares the index
	AlsoOwn bool // OfType is true, and the bucket has the same declaration itself
	// Unknown says that no majority of the members responded. Ready says that a majority did, and that every member that
	// responded has built the index. Done is the mean of their progress.
	Unknown bool
	Ready   bool
	Done    float64
	// Unreachable names the members that did not respond.
	Unreachable []string
	// Paused names the members whose build waits for disk space.
	Paused []string
	Count  *Count // nil unless it was requested
}

// Status returns the state of a bucket's declared indexes, sorted by field. With withCounts, the members also read
// a bounded number of values for each index. The only error is scan.ErrNoRing.
func (s *Service) Status(ctx context.Context, typ, bucket string, withCounts bool) ([]Status, error) {
	v := s.cfg.View()
	if v == nil {
		return nil, scan.ErrNoRing
	}
	set, c := s.current()
	var indexes []*definition
	if declared := c.indexesOf(typ, bucket); declared != nil {
		indexes = slices.DeleteFunc(slices.Clone(declared.list), func(d *definition) bool { return c.lookup(typ, bucket, d.Field) != d })
	}
	list := make([]Status, len(indexes))
	var surveys sync.WaitGroup
	targets, states := make([]scan.IndexTarget, len(indexes)), make([][]scan.MemberState, len(indexes))
	for i, d := range indexes {
		targets[i] = s.targetOf(typ, bucket, d.Field, d)
		surveys.Go(func() { states[i] = s.survey(ctx, v, targets[i]) })
	}
	surveys.Wait()
	ctx, cancel := context.WithTimeout(ctx, countsTimeout)
	defer cancel()
	for i, d := range indexes {
		members := states[i]
		list[i] = Status{Declaration: d.Declaration, OfType: d.scope.Bucket == "", Paused: pausedMembers(v.Ring, members)}
		list[i].AlsoOwn = list[i].OfType && set.HasOwnIndex(typ, bucket, d.Field)
		list[i].Ready, list[i].Done = buildProgress(members)
		if !hasMajority(v.Ring, members) {
			list[i].Ready, list[i].Unknown = false, true
		}
		for m, state := range members {
			if !state.HasReported() && !v.Ring.Members()[m].Dead {
				list[i].Unreachable = append(list[i].Unreachable, v.Ring.Members()[m].Name)
			}
		}
		if withCounts { // One count runs at a time, so that the members have slots left for queries.
			list[i].Count = s.count(ctx, v, d, targets[i], members)
		}
	}
	slices.SortFunc(list, func(a, b Status) int { return strings.Compare(a.Field, b.Field) })
	return list, nil
}

// MaxTerms limits the declared terms of a value that a client writes. Values that were stored before the declaration are
// indexed regardless of this limit.
const MaxTerms = 1000

// CountTerms returns how many terms the declarations of a bucket find in a value, including repeated ones. It returns 0
// without reading the value if the value is too short to exceed MaxTerms.
func (s *Service) CountTerms(typ, bucket string, value []byte) (n int) {
	declared := s.catalog.Load().indexesOf(typ, bucket)
	// An element of an array takes at least two bytes.
	if declared != nil && len(declared.list)*(1+len(value)/2) > MaxTerms {
		declared.extractor.Extract(value, func(int, terms.Term) { n++ })
	}
	return n
}
