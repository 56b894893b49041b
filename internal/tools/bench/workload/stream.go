package workload

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// These are the key distributions.
const (
	Uniform = "uniform" // all keys are equally likely
	Zipfian = "zipfian" // rank i has the weight 1/i^0.99; ranks are scattered over the keys
	Latest  = "latest"  // like Zipfian, but the newest key is the most popular
)

// Distributions returns the names of all key distributions.
func Distributions() []string { return []string{Uniform, Zipfian, Latest} }

// MaxKeys limits the initial size of a key space. Key names have ten digits, and inserts need spare
// numbers.
const MaxKeys = 1_000_000_000

// Keys is a number of keys together with their distribution. Create it with [ParseKeys].
type Keys struct {
	distribution string
	n            int64
}

// ParseKeys returns n keys, numbered from 0, with the named distribution. It fails unless n is from
// 1 to [MaxKeys] and the name is one of [Distributions].
func ParseKeys(distribution string, n int64) (Keys, error) {
	if n < 1 || n > MaxKeys {
		return Keys{}, fmt.Errorf("%d keys: choose from 1 to %d", n, int64(MaxKeys))
	}
	if !slices.Contains(Distributions(), distribution) {
		return Keys{}, fmt.Errorf("unknown key distribution %q; the distributions are %s", distribution, strings.Join(Distributions(), ", "))
	}
	return Keys{distribution, n}, nil
}

// String returns the name of the distribution.
func (k Keys) String() string { return k.distribution }

// Len returns the number of keys before any insert.
func (k Keys) Len() int64 { return k.n }

// Space is the key space of a run, which grows with inserts. It is safe for concurrent use.
type Space struct {
	Keys
	limit atomic.Int64 // no key below limit has an unfinished insert

	mu       sync.Mutex
	next     int64
	inFlight []int64 // keys of unfinished inserts, ascending; at most one per client
}

// NewSpace returns the key space that the streams of one run share. It starts with the keys of k,
// and grows with each insert.
func (k Keys) NewSpace() *Space {
	s := &Space{Keys: k, next: k.n}
	s.limit.Store(k.n)
	return s
}

// startInsert allocates the next unused key. The caller must pass the key to finishInsert
// afterwards.
func (s *Space) startInsert() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next++
	s.inFlight = append(s.inFlight, s.next-1)
	return s.next - 1
}

// finishInsert records that the insert of key has finished, whether or not it succeeded. The Latest
// distribution may choose the key once all earlier inserts have finished too. If the insert failed,
// reads of the key find nothing.
func (s *Space) finishInsert(key int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight = slices.DeleteFunc(s.inFlight, func(k int64) bool { return k == key })
	s.limit.Store(append(s.inFlight, s.next)[0])
}

// Op is one operation of a client.
type Op struct {
	Kind Kind
	Key  int64
	// Value is the value that Put, Update and Insert write, and is nil for the other kinds. It
	// must not be modified.
	Value []byte
}

// Stream generates the operations of one client. It is not safe for concurrent use.
type Stream struct {
	mix    Workload
	space  *Space
	values *Values
	rand   *rand.Rand
	ranks  zipf
	step   int64 // multiplier for scatterRank
}

// NewStream returns the stream of the given client. Clients are numbered from 0.
func NewStream(w Workload, space *Space, values *Values, seed uint64, client int) *Stream {
	s := &Stream{mix: w, space: space, values: values, rand: Rand(seed, client), step: scatterStep(space.n)}
	s.ranks.resize(space.n)
	return s
}

// Next returns the next operation. The caller must pass the operation to Done before it calls Next
// again.
func (s *Stream) Next() Op {
	op := Op{Kind: s.mix.drawKind(s.rand)}
	if op.Kind == Insert {
		op.Key = s.space.startInsert()
	} else {
		op.Key = s.chooseKey()
	}
	if op.Kind != Get && op.Kind.DataType() == "" {
		op.Value = s.values.Next(s.rand)
	}
	return op
}

// Done tells the stream that op has finished, whether or not it succeeded. If op is an insert,
// later operations may choose its key once all earlier inserts have finished too.
func (s *Stream) Done(op Op) {
	if op.Kind == Insert {
		s.space.finishInsert(op.Key)
	}
}

// chooseKey draws a key from the distribution. It never returns a key whose insert is still in
// flight.
func (s *Stream) chooseKey() int64 {
	switch s.space.distribution {
	case Zipfian:
		return scatterRank(s.ranks.drawRank(s.rand), s.step, s.space.n)
	case Latest:
		limit := s.space.limit.Load()
		if limit != s.ranks.n {
			s.ranks.resize(limit)
		}
		return limit - 1 - s.ranks.drawRank(s.rand)
	}
	return s.rand.Int64N(s.space.n)
}
