package workload

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// The ways of choosing keys.
const (
	Uniform = "uniform" // every key alike
	Zipfian = "zipfian" // the i-th most popular in proportion to 1/i^0.99, scattered over all keys
	Latest  = "latest"  // the same law, the most popular being the one inserted last
)

// Distributions returns the ways of choosing keys.
func Distributions() []string { return []string{Uniform, Zipfian, Latest} }

// MaxKeys bounds a key space: the names of keys have ten digits, and inserts need some.
const MaxKeys = 1_000_000_000

// Keys is a number of keys and how they are chosen. [ParseKeys] makes one.
type Keys struct {
	distribution string
	n            int64
}

// ParseKeys returns n keys, 1 to [MaxKeys], numbered from 0, chosen by one of [Distributions].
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

// Len returns how many keys there are before any insert.
func (k Keys) Len() int64 { return k.n }

// Space is the keys of a run, which inserts make larger. It is safe for concurrent use.
type Space struct {
	Keys
	limit atomic.Int64 // all keys below it are there

	mu   sync.Mutex
	next int64
	open []int64 // begun and not ended, rising; at most one for each client
}

// Open returns the key space of one run.
func (k Keys) Open() *Space {
	s := &Space{Keys: k, next: k.n}
	s.limit.Store(k.n)
	return s
}

func (s *Space) insert() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next++
	s.open = append(s.open, s.next-1)
	return s.next - 1
}

// inserted says that the insertion of a key has ended, well or not. Reads of latest may choose
// it once all those before it have ended too; one that failed is then not found.
func (s *Space) inserted(key int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open = slices.DeleteFunc(s.open, func(open int64) bool { return open == key })
	s.limit.Store(append(s.open, s.next)[0])
}

// Op is one operation of a client.
type Op struct {
	Kind Kind
	Key  int64
	// Value is what Put, Update and Insert write, nil for Get. It must not be changed.
	Value []byte
}

// Stream is the operations of one client. One goroutine uses it.
type Stream struct {
	mix    Workload
	space  *Space
	values *Values
	rand   *rand.Rand
	law    zipf
	step   int64 // of the scattering
}

// NewStream returns the stream of a client, numbered from 0.
func NewStream(w Workload, space *Space, values *Values, seed uint64, client int) *Stream {
	s := &Stream{mix: w, space: space, values: values, rand: Rand(seed, client), step: scatterStep(space.n)}
	s.law.resize(space.n)
	return s
}

// Next returns the next operation. Done must follow before the next one.
func (s *Stream) Next() Op {
	op := Op{Kind: s.mix.pick(s.rand)}
	if op.Kind == Insert {
		op.Key = s.space.insert()
	} else {
		op.Key = s.key()
	}
	if op.Kind != Get {
		op.Value = s.values.Next(s.rand)
	}
	return op
}

// Done says that an operation has ended, well or not.
func (s *Stream) Done(op Op) {
	if op.Kind == Insert {
		s.space.inserted(op.Key)
	}
}

// key chooses one, never one whose insertion has not ended.
func (s *Stream) key() int64 {
	switch s.space.distribution {
	case Zipfian:
		return scatter(s.law.draw(s.rand), s.step, s.space.n)
	case Latest:
		limit := s.space.limit.Load()
		if limit != s.law.n {
			s.law.resize(limit)
		}
		return limit - 1 - s.law.draw(s.rand)
	}
	return s.rand.Int64N(s.space.n)
}
