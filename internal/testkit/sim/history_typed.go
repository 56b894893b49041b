package sim

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// The value of a typed key reveals how often each request counts. Every increment of a counter adds
// a different power of 8, so each octal digit of the value belongs to one request. Every add to a
// set includes an element that no other request uses.
const (
	digitBits        = 3
	digitsPerCounter = 20
)

// item is a part of a typed value: an element of a set, or one digit of a counter.
type item struct {
	name  string // the element or the field of a map; "" for a key that is a counter
	digit int    // 0 for an element
}

func (i item) String() string {
	if i.name != "" && !strings.HasSuffix(i.name, counterSuffix) {
		return "the element " + i.name
	}
	return strings.TrimSuffix(fmt.Sprintf("digit %d of %s", i.digit, i.name), " of ")
}

func compareItems(a, b item) int {
	return cmp.Or(strings.Compare(a.name, b.name), cmp.Compare(a.digit, b.digit))
}

// counterSuffix ends the name of each counter field of a map.
const counterSuffix = "_counter"

// typedKey is the history of one key with a data type. History.mu guards its lists.
type typedKey struct {
	key      ring.Key
	typ      crdt.Type
	requests []*typedRequest
	reads    []*typedRead
	final    *typedRead // the value after the last convergence
	// afterLoss is set once a recovery history has had a reported or forced data loss. Any request
	// may then be lost, but none may count twice.
	afterLoss bool
}

// typedRequest is an increment, an add, a remove or a delete, including all its retries.
type typedRequest struct {
	write
	end          time.Time // the end of the last attempt, which may come after the acknowledgement
	mayBeWritten bool      // some attempt was not reported as unwritten
	revocable    bool      // see modelWrite.revocable

	// adds holds the items that an increment or an add creates, and is empty for a removal. No other
	// request creates the first item.
	adds []item

	// The following fields apply to removals.
	target string     // the element or field to remove; "" deletes the key
	source *typedRead // the read whose context was sent, or nil
}

func (q *typedRequest) isRemoval() bool { return len(q.adds) == 0 }

func (q *typedRequest) isDelete() bool { return q.isRemoval() && q.target == "" }

// typedExpiry is the start of the year 2200, which no clock of a history reaches.
const typedExpiry = 7_258_118_400_000

// expiry returns the expiry time that the request sets, or 0 if the request keeps the value's time.
func (q *typedRequest) expiry() int64 {
	const oneIn = 8
	if q.isDelete() || q.id[len(q.id)-1]%oneIn != 1 {
		return 0
	}
	return typedExpiry
}

// targets reports whether q is a removal of the item, or of the key or field that contains it.
func (q *typedRequest) targets(i item) bool {
	return q.isRemoval() && (q.target == "" || q.target == i.name)
}

// typedRead is the value that a read returned, or the value of a key after convergence.
type typedRead struct {
	read
	counts    map[item]int // how often each item is in the value; there are no zeros
	clock     vclock.Clock
	isEndless bool // the value exists, and has no expiry time
	// dotsOf returns the dots under which the ledger of the value has a request.
	dotsOf func(vclock.RequestID) []vclock.Dot
}

// newTypedRead decodes an object of type t, which the request r has returned.
func newTypedRead(t crdt.Type, o vclock.Object, r read) (*typedRead, error) {
	if n := o.Conflicts(); n > 0 {
		return nil, fmt.Errorf("%d siblings share a dot with another", n)
	}
	result := &typedRead{read: r, clock: o.Context(), dotsOf: func(id vclock.RequestID) []vclock.Dot { return crdt.DotsOfRequest(o, id) }}
	value, err := crdt.Read(t, o, time.Now())
	if err == nil && value.Exists() {
		result.isEndless = value.Expiry == 0
		result.counts, err = countItems(t, value.AppendJSON(nil))
	}
	return result, err
}

// countItems returns how often each item is in a value, which is given as JSON.
func countItems(t crdt.Type, value []byte) (map[item]int, error) {
	var elements []string
	var counters map[string]int64
	var err error
	switch t {
	case crdt.Set:
		err = json.Unmarshal(value, &elements)
	case crdt.Map:
		err = json.Unmarshal(value, &counters)
	default:
		var total int64
		err = json.Unmarshal(value, &total)
		counters = map[string]int64{"": total}
	}
	if err != nil {
		return nil, fmt.Errorf("decode the value %s: %w", value, err)
	}
	counts := map[item]int{}
	for _, e := range elements {
		counts[item{name: e}]++
	}
	for name, total := range counters {
		// The digits range from -3 to 4, so that an increment that was cancelled too often shows as -1.
		for digit := 0; total != 0; digit++ {
			n := (total+3)&(1<<digitBits-1) - 3
			if total = (total - n) >> digitBits; n != 0 {
				counts[item{name, digit}] = int(n)
			}
		}
	}
	return counts, nil
}

// recordTypedRead adds the object that a read of k has returned to the history. If the object is
// malformed, it records a violation instead.
func (h *History) recordTypedRead(k *typedKey, o vclock.Object, r read) {
	result, err := newTypedRead(k.typ, o, r)
	if err != nil {
		h.recordTypedViolation(k, "%s: %v", r.description, err)
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	k.reads = append(k.reads, result)
}

func (h *History) recordTypedViolation(k *typedKey, format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.typedViolations = append(h.typedViolations, "key "+k.key.Key+": "+fmt.Sprintf(format, args...))
}

// recordStaleStore records that a node starts now on an old copy of its store.
func (h *History) recordStaleStore() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.staleStores = append(h.staleStores, time.Now())
}

// recordTypedLoss sets afterLoss for all typed keys, so that the clients move on to new keys.
func (h *History) recordTypedLoss() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, k := range h.typedKeys {
		k.afterLoss = true
	}
}

// timeline returns the requests of the key in the order in which they started, to help with
// debugging a violation. It includes the dots that the final ledger has for each request.
func (k *typedKey) timeline() string {
	lines := make([]string, 0, len(k.requests))
	for _, q := range k.requests {
		lines = append(lines, fmt.Sprintf("%s %s, may be written: %v, dots %v", q.start.Format(timeFormat), q.describe(),
			q.mayBeWritten, k.final.dotsOf(q.id)))
	}
	slices.Sort(lines)
	return fmt.Sprintf("timeline of key %s, whose final clock is %v:\n%s", k.key.Key, k.final.clock, strings.Join(lines, "\n"))
}

// TypedStats counts the operations on data types.
type TypedStats struct {
	Operations   int // increments, adds, removes and deletes
	Acknowledged int
	Unwritten    int // operations for which every attempt was reported as not written
	Retries      int // attempts after the first
	Duplicates   int // extra dots of increments in the final ledgers, which had to be cancelled
	Renewed      int // adds that only a renewal has kept alive, in checkRenewals
}

func (s *TypedStats) add(t TypedStats) {
	s.Operations += t.Operations
	s.Acknowledged += t.Acknowledged
	s.Unwritten += t.Unwritten
	s.Retries += t.Retries
	s.Duplicates += t.Duplicates
	s.Renewed += t.Renewed
}

func (s TypedStats) String() string {
	return fmt.Sprintf("%d typed operations (%d acknowledged, %d not written, %d retries, %d duplicates cancelled, %d kept by renewals)",
		s.Operations, s.Acknowledged, s.Unwritten, s.Retries, s.Duplicates, s.Renewed)
}

// typedStats returns the statistics of all typed keys. The clients must have stopped.
func (h *History) typedStats() (s TypedStats) {
	for _, k := range h.typedKeys {
		for _, q := range k.requests {
			s.Operations++
			s.Retries += len(q.attempts) - 1
			if !q.acked.IsZero() {
				s.Acknowledged++
			} else if !q.mayBeWritten {
				s.Unwritten++
			}
			if k.final != nil && k.typ != crdt.Set && !q.isRemoval() {
				s.Duplicates += max(len(k.final.dotsOf(q.id))-1, 0)
			}
		}
	}
	return s
}
