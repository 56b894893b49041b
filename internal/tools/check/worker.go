package check

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/timeutil"
)

// store is the part of *client.Client that the workers use. Its methods must be safe for concurrent
// use, and return the errors of package client.
type store interface {
	Get(context.Context, client.Key, client.GetOptions) (*client.Object, error)
	Put(context.Context, client.Key, client.Value, client.PutOptions) (*client.Object, error)
}

// endpoint is the client for one node. After a request gets no response, the workers send the
// endpoint fewer requests until backoffUntil.
type endpoint struct {
	store
	typed        typedStore
	name         string
	backoffUntil atomic.Int64 // microseconds since the start of the run
}

const (
	// idMetaKey is the metadata key that holds the id of a write.
	idMetaKey = "check-id"
	// backoffTime is how long an endpoint gets fewer requests after it has failed to respond. It
	// still gets some, because a node's responses right after a restart are worth checking.
	backoffTime        = 2 * time.Second
	ignoreBackoffOneIn = 10 // one in this many operations ignores the backoff
	// retryShare is the fraction of the writes that get our own request id, and are retried after an unknown outcome, unless
	// their key is long-lived. The other writes have the client's timed id, and may stay unacknowledged, which needs checking too.
	retryShare = .65
	// maxPadding is the maximum number of bytes that are appended to a register's value to vary its
	// size.
	maxPadding = 2 << 10
	// responseGrace is how much longer the client waits than the timeout that it sends to the
	// server.
	responseGrace = 500 * time.Millisecond
)

// loadState is the state of one workload in a run. All clients share it.
type loadState struct {
	*workload
	bucket  client.Bucket
	keys    *keyPool
	quorums map[string]any // see Config.quorumProperties
}

// readResult is the result of a successful read, on which the client can base a later write.
type readResult struct {
	key, readID string // readID is the read's CLIENT.SEQ
	context     string
	version     uint64 // of a linearizable key; 0 if the key has no value
	saw         []ObservedValue
	elements    []string
	counts      map[string]int
}

// worker is one client of a run. It issues its operations sequentially.
type worker struct {
	run         *Run
	client      int
	seq         int
	rng         *rand.Rand
	nextOpAt    time.Time // earliest start of the next operation
	recentReads map[*loadState][readCacheSize]*readResult
	counts      map[string]int // this client's attempted increments, by key
	unknown     []update       // this client's updates whose outcome is unknown
	trials      *trialClient   // nil without the workload quorums
}

func newWorker(r *Run, n int) *worker {
	w := &worker{
		run: r, client: n, rng: rand.New(rand.NewPCG(r.cfg.Seed, uint64(n))),
		recentReads: map[*loadState][readCacheSize]*readResult{}, counts: map[string]int{},
	}
	// Stagger the first operations, or the clients would stay in lockstep.
	w.nextOpAt = time.Now().Add(time.Duration(w.rng.Float64() * float64(r.opInterval())))
	return w
}

// runUntil issues operations until the deadline. An operation that is in flight at the deadline is
// completed.
func (w *worker) runUntil(ctx context.Context, until time.Time) {
	for w.waitForNextOp(ctx, until) {
		w.runRandomOp(ctx)
	}
}

// waitForNextOp enforces the client's rate. It returns false if ctx is done or the next operation
// would start after the deadline.
func (w *worker) waitForNextOp(ctx context.Context, until time.Time) bool {
	if now := time.Now(); w.nextOpAt.Before(now) {
		w.nextOpAt = now // do not catch up, which would cause a burst
	}
	if !w.nextOpAt.Before(until) {
		return false
	}
	if err := timeutil.Sleep(ctx, time.Until(w.nextOpAt)); err != nil {
		return false
	}
	w.nextOpAt = w.nextOpAt.Add(w.run.opInterval())
	return true
}

// runRandomOp performs a read, a write, or a read-modify-write in a random workload, and records it
// in the history. A write may have no context, or the context of a cached earlier read. A
// read-modify-write counts as two operations for the rate limit.
func (w *worker) runRandomOp(ctx context.Context) {
	l := w.run.loads[w.rng.IntN(len(w.run.loads))]
	switch l.kind {
	case kindCAS:
		w.runCASOp(ctx, l)
		return
	case kindLock:
		w.runLockOp(ctx, l)
		return
	case kindFeed:
		w.runFeedOp(ctx, l)
		return
	case kindTrial:
		w.trials.runTrial(ctx, w.trials.drawPlan())
		return
	}
	write := w.rng.Float64() >= l.readShare
	key, slot := l.keys.pickKey(w.rng, write)
	if !write {
		if v := w.read(ctx, l, key); v != nil && slot >= 0 {
			w.cacheRead(l, slot, v)
		}
		return
	}
	if l.isTyped() {
		w.runTypedWrite(ctx, l, key)
		return
	}
	var v *readResult // nil for a blind write
	switch choice := w.rng.Float64(); {
	case choice < l.blindShare:
	case choice < l.blindShare+l.oldContextShare && w.cachedRead(l, slot, key) != nil:
		v = w.cachedRead(l, slot, key)
	default:
		if v = w.read(ctx, l, key); v != nil {
			w.cacheRead(l, slot, v)
		} else if w.rng.IntN(2) == 0 {
			return // after a failed read, half of the operations continue as blind writes
		}
		w.nextOpAt = w.nextOpAt.Add(w.run.opInterval())
	}
	w.write(ctx, l, key, slot, v)
}

// readCacheSize is the number of recent reads that a client keeps per workload. If there are more
// active keys, their reads evict each other.
const readCacheSize = 16

// cacheRead saves v as the client's last read of a key slot, so that a later write can use its
// context. It may evict the read of another slot.
func (w *worker) cacheRead(l *loadState, slot int, v *readResult) {
	views := w.recentReads[l]
	views[slot%readCacheSize] = v
	w.recentReads[l] = views
}

// cachedRead returns the client's last read of the key, or nil if it is not in the cache.
func (w *worker) cachedRead(l *loadState, slot int, key string) *readResult {
	if v := w.recentReads[l][slot%readCacheSize]; v != nil && v.key == key {
		return v
	}
	return nil
}

// startOp returns a new operation with the client's next sequence number and the current time.
func (w *worker) startOp(l *loadState, kind, key, level string) *Op {
	w.seq++
	return &Op{Type: kind, Workload: l.name, Client: w.client, Seq: w.seq, Key: key, Level: level, Start: w.run.elapsedMicros()}
}

// startWrite is like startOp for a write, and chooses its consistency level.
func (w *worker) startWrite(l *loadState, key string) *Op {
	level := l.writes.pickLevel(w.rng)
	if level == levelWeak && !w.run.cfg.Weak {
		level = levelDefault
	}
	op := w.startOp(l, typeWrite, key, level)
	op.ID = op.id()
	return op
}

// read reads a key from a random endpoint and records the operation. It returns nil if the read
// failed.
func (w *worker) read(ctx context.Context, l *loadState, key string) *readResult {
	op := w.startOp(l, typeRead, key, l.reads.pickLevel(w.rng))
	v := w.run.sendGet(ctx, l, op, w.run.pickEndpoint(w.rng))
	w.run.history.add(op)
	return v
}

// write writes a value that is based on the earlier read v, or a blind write if v is nil, and
// records the operation. If the outcome is unknown, it may retry once (see rememberedWrites).
func (w *worker) write(ctx context.Context, l *loadState, key string, slot int, v *readResult) {
	op := w.startWrite(l, key)
	value := w.buildValue(l, op, v)
	opts := client.PutOptions{Quorum: writeQuorum(op.Level, w.run.cfg.Timeout), AddSibling: true}
	if v != nil {
		op.Context, op.Saw, opts.Context = v.readID, v.saw, v.context
	}
	op.Digest = bodyDigest(value.Body)

	// A write with our own id needs a majority of the owners, so only the other writes can test hints.
	hasOwnID := l.keys.remembersAllWrites(slot) && w.rng.Float64() < retryShare
	if hasOwnID {
		opts.RequestID = client.NewRequestID()
	}

	for op.Attempts = 1; ; op.Attempts++ {
		wasUnknown := op.Outcome == outcomeUnknown
		w.run.sendPut(ctx, l, op, w.run.pickEndpoint(w.rng), value, opts)
		if wasUnknown && op.Outcome == outcomeFail {
			op.Outcome = outcomeUnknown // the previous attempt may have had an effect
		}

		mayRetry := hasOwnID && op.Outcome == outcomeUnknown && op.Attempts == 1
		if !mayRetry || ctx.Err() != nil {
			break
		}
	}
	w.run.history.add(op)
}

// buildValue returns the value for the write op: the result of the read v plus the write's own
// element or increment, or just the write's padded id for a register. For a counter it also
// advances the client's count and sets op.Count.
func (w *worker) buildValue(l *loadState, op *Op, v *readResult) client.Value {
	var body any
	switch l.kind {
	case kindSet:
		elements := []string{op.ID}
		if v != nil {
			elements = append(slices.Clone(v.elements), op.ID)
		}
		body = elements
	case kindCounter:
		w.counts[op.Key]++
		op.Count = w.counts[op.Key]
		counts := map[string]int{}
		if v != nil {
			maps.Copy(counts, v.counts)
		}
		counts[strconv.Itoa(w.client)] = op.Count
		body = counts
	case kindRegister, kindFeed, kindTrial:
		body = op.ID + strings.Repeat(" ", int(float64(maxPadding)*w.rng.Float64()*w.rng.Float64()))
	}
	text, err := json.Marshal(body)
	if err != nil {
		panic(err) // unreachable: the body has only strings and numbers
	}
	return client.Value{ContentType: "application/json", Meta: map[string]string{idMetaKey: op.ID}, Body: text}
}

// pickEndpoint returns a random endpoint. If the first choice recently failed to respond, it
// usually chooses a second time.
func (r *Run) pickEndpoint(rng *rand.Rand) *endpoint {
	e := r.endpoints[r.pickLoadIndex(rng)]
	if e.backoffUntil.Load() < r.elapsedMicros() || rng.IntN(ignoreBackoffOneIn) == 0 {
		return e
	}
	return r.endpoints[r.pickLoadIndex(rng)]
}

// sendGet sends one read to e and stores the outcome in op. It returns nil if the read failed. A
// "not found" response counts as success.
func (r *Run) sendGet(ctx context.Context, l *loadState, op *Op, e *endpoint) *readResult {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout+responseGrace)
	defer cancel()
	if l.isTyped() {
		return r.sendTypedGet(ctx, l, op, e)
	}
	obj, err := e.Get(ctx, l.bucket.Key(op.Key), client.GetOptions{Quorum: readQuorum(op.Level, r.cfg.Timeout), Resolve: client.ResolveSiblings})
	r.finishAttempt(op, e, err)
	if missing, ok := errors.AsType[*client.NotFoundError](err); ok {
		op.Outcome, op.Error, op.Receipt = outcomeOK, "", missing.Receipt.String()
		return &readResult{key: op.Key, readID: op.id(), context: missing.Context}
	}
	if err != nil {
		return nil
	}
	op.Status, op.Receipt = http.StatusOK, obj.Receipt.String()
	if obj.Siblings {
		op.Status = http.StatusMultipleChoices
	}
	return l.decodeResponse(op, obj)
}

// decodeResponse merges the siblings of obj into a readResult, and stores the values in op. It
// ignores decoding errors, because Verify detects a corrupt body by its digest.
func (l *loadState) decodeResponse(op *Op, obj *client.Object) *readResult {
	v := &readResult{key: op.Key, readID: op.id(), context: obj.Context, version: obj.Version}
	elements := map[string]bool{}
	for _, value := range obj.Values {
		v.saw = append(v.saw, ObservedValue{Tag: value.VTag, ID: value.Meta[idMetaKey], Digest: bodyDigest(value.Body)})
		switch l.kind {
		case kindSet:
			var have []string
			_ = json.Unmarshal(value.Body, &have)
			for _, e := range have {
				elements[e] = true
			}
		case kindCounter:
			var have map[string]int
			_ = json.Unmarshal(value.Body, &have)
			if v.counts == nil {
				v.counts = map[string]int{}
			}
			for writer, n := range have {
				v.counts[writer] = max(v.counts[writer], n)
			}
		}
	}
	if l.kind == kindSet {
		v.elements = slices.Sorted(maps.Keys(elements))
	}
	op.Values, op.Elements, op.Counts, op.Version = v.saw, v.elements, v.counts, v.version
	return v
}

// sendPut sends one attempt of a write to e and stores the outcome in op.
func (r *Run) sendPut(ctx context.Context, l *loadState, op *Op, e *endpoint, value client.Value, opts client.PutOptions) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout+responseGrace)
	defer cancel()
	obj, err := e.Put(ctx, l.bucket.Key(op.Key), value, opts)
	r.finishAttempt(op, e, err)
	if err == nil {
		op.Status, op.Receipt = http.StatusNoContent, obj.Receipt.String()
	}
}

// finishAttempt stores the end time and the outcome of an attempt in op. If there was no response,
// it starts the endpoint's backoff.
func (r *Run) finishAttempt(op *Op, e *endpoint, err error) {
	op.End, op.Endpoint = r.elapsedMicros(), e.name
	op.Outcome, op.Status = classifyError(err)
	op.Error, op.Receipt = "", ""
	op.cause = err
	if err != nil {
		op.Error = firstLine(err)
	}
	if q, ok := errors.AsType[*client.QuorumError](err); ok {
		op.Receipt = q.Receipt.String()
	}
	if err != nil && op.Status == 0 {
		e.backoffUntil.Store(op.End + backoffTime.Microseconds())
	}
}

// classifyError returns the outcome and the HTTP status for the error of an attempt. An attempt
// certainly had no effect only if it was never sent, was rejected as malformed, or got a response
// that says so. The code "overloaded" alone does not, because a node can store a write and then
// lack the memory for its response.
func classifyError(err error) (outcome string, status int) {
	if err == nil {
		return outcomeOK, 0
	}
	if errors.Is(err, client.ErrNotFound) {
		return outcomeUnknown, http.StatusNotFound
	}
	if q, ok := errors.AsType[*client.QuorumError](err); ok {
		if q.NotApplied && !errors.As(err, new(*client.IndeterminateError)) {
			return outcomeFail, http.StatusServiceUnavailable
		}
		return outcomeUnknown, http.StatusServiceUnavailable
	}
	if s, ok := errors.AsType[*client.StatusError](err); ok {
		switch s.Status {
		case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusRequestURITooLong, http.StatusUnsupportedMediaType:
			return outcomeFail, s.Status
		}
		return outcomeUnknown, s.Status
	}
	if _, ok := errors.AsType[*client.IndeterminateError](err); !ok && errors.Is(err, client.ErrUnreachable) {
		return outcomeFail, 0
	}
	return outcomeUnknown, 0
}

// firstLine returns the first line of an error's text, truncated to keep the history small.
func firstLine(err error) string {
	const maxBytes = 200
	text, _, _ := strings.Cut(err.Error(), "\n")
	if len(text) > maxBytes {
		text = strings.ToValidUTF8(text[:maxBytes], "")
	}
	return text
}

// bodyDigest returns a short hash of a body. The hash only has to detect accidental changes, so it
// is not cryptographic.
func bodyDigest(body []byte) string {
	h := fnv.New64a()
	_, _ = h.Write(body) // never fails
	return fmt.Sprintf("%016x", h.Sum64())
}
