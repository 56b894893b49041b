package bulk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"cartwheel/client"
	"cartwheel/internal/tools/recordfile"

	"github.com/cenkalti/backoff/v5"
)

// The pauses between the attempts at the lines of one batch.
const (
	firstPause  = 100 * time.Millisecond
	longest     = 5 * time.Second
	pauseGrowth = 2
)

// maxBeside is of how many keys a load finds out at the end whether they have siblings now.
const maxBeside = 1000

// item is a record on its way.
type item struct {
	place   recordfile.Place
	key     string
	context string // of the read that its values replace; empty: none
	values  []itemValue
	turn    turn
	err     error // of the last attempt
	read    bool  // the context is of what the key held, not of the file
	beside  bool  // the value may have siblings: the node has not said that it stands alone
}

// itemValue is one of a record's values. All but few have one.
type itemValue struct {
	client.Value
	requestID string
	stored    bool
}

func newItem(r recordfile.Record) *item {
	i := &item{place: r.Place, key: r.Key, context: r.Context, values: make([]itemValue, len(r.Values))}
	for n, v := range r.Values {
		i.values[n] = itemValue{Value: v, requestID: client.NewRequestID()}
	}
	return i
}

// size is about what the item takes in memory.
func (i *item) size() int {
	const entryBytes = 64 // the overhead of an entry in a map
	n := len(i.key) + len(i.context)
	for _, v := range i.values {
		n += len(v.Body) + len(v.ContentType) + len(v.ContentEncoding)
		for name, value := range v.Meta {
			n += len(name) + len(value) + entryBytes
		}
		for name, values := range v.Extra {
			n += len(name) + entryBytes
			for _, value := range values {
				n += len(value) + entryBytes
			}
		}
	}
	return n
}

// storeFunc makes one attempt at storing items, and sets the err of each. Attempts with one
// request id store it once.
type storeFunc func(ctx context.Context, items []*item)

// Source is where records come from.
type Source interface {
	Next() (recordfile.Record, error)
	Ready() bool
	Bytes() int64
}

// Loader stores the records of a file in a bucket. Its exported fields are set before Run, which is called once. Memory is
// bounded: each worker holds one chunk of records, and one more waits.
type Loader struct {
	Client      *client.Client
	Bucket      client.Bucket
	Put         client.PutOptions  // of every write, but for its context and request id
	Replace     bool               // what a key holds; of records with one key the last one stays. Records go one by one
	Clients     int                // requests under way at the same time, at least 1
	Batch       int                // records that go into one request; below 1 counts as 1
	RetryFor    time.Duration      // how long to repeat what fails for a passing reason; 0: one attempt
	StopOnError bool               // read no further once a record has failed
	Explain     func(error) string // says to people why a record failed

	store  storeFunc
	holder *storer // who knows which keys have siblings; nil: nobody does
	turns  *turns  // nil: records of one key are stored in any order. Not with batches

	mu         sync.Mutex
	started    time.Time
	lastStored time.Time // zero: nothing yet
	loaded     Loaded
	retrying   int           // batches under way of which records failed in the last attempt
	lastError  error         // of such a record; read while there is one
	failures   failures      // read after the end
	beside     []string      // keys that may have siblings now, at most maxBeside: no more are looked at. Read after the end
	stop       error         // why reading should end, if it should
	stopped    chan struct{} // closed when stop is set
}

// Loaded is how far a load has come.
type Loaded struct {
	Stored, Failed int64
	Last           recordfile.Place // what was read last
	Bytes          int64            // read
	Took           time.Duration    // since the start
	Waiting        error            // the last one of a record that is being repeated; nil: none is
}

// Run stores every record of in, a [records.Reader]. The error says why it ended early; records that failed are not an
// error but counted. It returns after its last worker has ended.
func (l *Loader) Run(ctx context.Context, in Source) error {
	if l.store == nil {
		l.holder = &storer{client: l.Client, bucket: l.Bucket, opts: l.Put}
		l.store = l.holder.store
		if l.Replace {
			l.store, l.Batch, l.turns = l.holder.replace, 1, newTurns()
		}
	}
	l.mu.Lock()
	l.started, l.stopped = time.Now(), make(chan struct{})
	l.mu.Unlock()
	chunks := make(chan []*item)
	large := make(chan struct{}, 1) // full while a worker has a large chunk; the next large chunk waits
	var wg sync.WaitGroup
	for range l.Clients {
		wg.Go(func() {
			for chunk := range chunks {
				wasLarge := isLarge(chunk) // Storing can change the contexts, and with them the size.
				if l.chunk(ctx, chunk); wasLarge {
					<-large
				}
			}
		})
	}
	err := l.feed(ctx, in, chunks, large)
	close(chunks)
	wg.Wait()
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stop
}

// feed hands out the records until the input ends or there is a reason to stop.
func (l *Loader) feed(ctx context.Context, in Source, chunks chan<- []*item, large chan<- struct{}) error {
	for {
		chunk, err := l.nextChunk(ctx, in)
		if isLarge(chunk) {
			large <- struct{}{} // If the load stops, the worker still finishes its chunk.
		}
		if len(chunk) > 0 {
			select {
			case chunks <- chunk:
			case <-l.stopped:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
	}
}

// chunkBytes is the size that ends a chunk.
const chunkBytes = 1 << 20

// isLarge reports whether a chunk ends with a record that is much larger than a value can be. Only one such chunk is in
// flight at a time, so that a file of such records does not need their memory once for every worker.
func isLarge(chunk []*item) bool { return len(chunk) > 0 && chunk[len(chunk)-1].size() > 2*chunkBytes }

// nextChunk reads records to be stored together: a whole batch, or fewer if the input makes the load wait for more. Records
// beside an error are to be stored all the same. The error is io.EOF at the end of the input, and when the load stops.
func (l *Loader) nextChunk(ctx context.Context, in Source) (chunk []*item, err error) {
	for size := 0; len(chunk) < max(l.Batch, 1) && size < chunkBytes && (len(chunk) == 0 || in.Ready()); {
		select { // or an endless run of faulty records would go on
		case <-l.stopped:
			return chunk, io.EOF
		case <-ctx.Done():
			return chunk, ctx.Err()
		default:
		}
		record, err := in.Next()
		if flaw, ok := errors.AsType[*recordfile.Error](err); ok {
			l.read(in, flaw.Place)
			l.failed(flaw.Place, flaw.Key, errors.New(flaw.Reason))
			continue
		}
		if err != nil {
			return chunk, err
		}
		l.read(in, record.Place)
		i := newItem(record)
		if l.turns != nil {
			i.turn = l.turns.begin(i.key)
		}
		chunk = append(chunk, i)
		size += i.size()
	}
	return chunk, nil
}

// chunk stores records.
func (l *Loader) chunk(ctx context.Context, items []*item) {
	if l.turns != nil {
		for _, i := range items {
			i.turn.await()
			defer l.turns.end(i.key, i.turn)
		}
	}
	began := time.Now()
	for _, i := range l.attempts(ctx, items) {
		l.failed(i.place, i.key, i.err)
		if ctx.Err() == nil {
			l.giveUp(began, i.err)
		}
	}
}

// attempts stores items, repeating what fails for a passing reason. It returns those that still
// do at the end.
func (l *Loader) attempts(ctx context.Context, items []*item) (left []*item) {
	pauses := backoff.NewExponentialBackOff()
	pauses.InitialInterval, pauses.MaxInterval, pauses.Multiplier = firstPause, longest, pauseGrowth
	left = items
	retrying := false
	defer func() {
		if retrying {
			l.retry(-1, nil)
		}
	}()
	_, _ = backoff.Retry(ctx, func() (struct{}, error) { // each item has its own error
		l.store(ctx, left)
		if left = l.countAttempt(left); len(left) == 0 {
			return struct{}{}, nil
		}
		last := left[0].err
		switch {
		case l.RetryFor == 0:
			return struct{}{}, backoff.Permanent(last)
		case retrying:
			l.retry(0, last)
		default:
			retrying = true
			l.retry(1, last)
		}
		if wait := retryAfter(last); wait > 0 {
			// The server says how long to wait. Up to half a pause more keeps the workers from returning all at once.
			return struct{}{}, &backoff.RetryAfterError{Duration: wait + pauses.NextBackOff()/2}
		}
		return struct{}{}, last
	}, backoff.WithBackOff(pauses), backoff.WithMaxElapsedTime(l.RetryFor))
	return left
}

// countAttempt counts what an attempt has decided, and returns the items that failed for a passing reason.
func (l *Loader) countAttempt(items []*item) (left []*item) {
	stored, beside := 0, []string(nil)
	for _, i := range items {
		switch {
		case i.err == nil:
			stored++
			if i.beside {
				beside = append(beside, i.key)
			}
		case passing(i.err):
			left = append(left, i)
		default:
			l.failed(i.place, i.key, i.err)
		}
	}
	if stored > 0 {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.loaded.Stored += int64(stored)
		l.beside = append(l.beside, beside[:min(len(beside), maxBeside-len(l.beside))]...)
		l.lastStored = time.Now()
	}
	return left
}

// retry changes the number of batches that are being repeated, and keeps why one of them is.
func (l *Loader) retry(change int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.retrying += change
	if err != nil {
		l.lastError = err
	}
}

// retryAfter returns how long a node has asked to wait; 0 if it has not.
func retryAfter(err error) time.Duration {
	if q, ok := errors.AsType[*client.QuorumError](err); ok {
		return q.RetryAfter
	}
	if s, ok := errors.AsType[*client.StatusError](err); ok {
		return s.RetryAfter
	}
	return 0
}

// passing reports whether an attempt failed for a reason that may pass.
func passing(err error) bool {
	if client.Denied(err) {
		return false
	}
	if _, ok := errors.AsType[*client.QuorumError](err); ok {
		return true
	}
	if _, ok := errors.AsType[*client.IndeterminateError](err); ok {
		return true
	}
	if s, ok := errors.AsType[*client.StatusError](err); ok {
		return s.Status >= 500 || errors.Is(s, client.ErrRateLimited)
	}
	return errors.Is(err, client.ErrUnreachable)
}

// failed counts a record that could not be stored.
func (l *Loader) failed(at recordfile.Place, key string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.loaded.Failed++
	l.failures.add(at, key, l.Explain(err))
	if client.Denied(err) { // so would every further record be
		l.stopLocked("stopped at %v: %w", at, err)
	}
	if l.StopOnError {
		l.stopLocked("stopped at %v, which could not be stored", at)
	}
}

// giveUp ends the load when a line's attempts all failed and no other line was stored
// meanwhile: with the whole cluster away, every further line would only wait as long again.
func (l *Loader) giveUp(began time.Time, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.RetryFor > 0 && l.lastStored.Before(began) {
		l.stopLocked("stopped, because no record could be stored for %v: %s", l.RetryFor, firstLine(l.Explain(err)))
	}
}

// firstLine leaves out the reasons of replicas, which the line's own failure names.
func firstLine(s string) string {
	first, _, _ := strings.Cut(s, "\n")
	return first
}

// stopLocked ends the reading; the first reason counts.
func (l *Loader) stopLocked(format string, args ...any) {
	if l.stop == nil {
		l.stop = fmt.Errorf(format, args...)
		close(l.stopped)
	}
}

func (l *Loader) read(in Source, at recordfile.Place) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.loaded.Last, l.loaded.Bytes = at, in.Bytes()
}

// Progress returns what was done so far.
func (l *Loader) Progress() Loaded {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.loaded
	if !l.started.IsZero() {
		p.Took = time.Since(l.started)
	}
	if l.retrying > 0 {
		p.Waiting = l.lastError
	}
	return p
}

// Failures returns, after Run, a text for each reason for which records failed, in the order of the file, and how many
// more records failed than the texts speak of.
func (l *Loader) Failures() (texts []string, more int64) {
	for _, f := range l.failures {
		texts = append(texts, f.String())
	}
	return texts, l.loaded.Failed - l.failures.named()
}

// Siblings returns, after Run, how many of the keys have siblings now, as they held a value before; atLeast says that
// not all were looked at. One that cannot be read before ctx ends counts as having none.
func (l *Loader) Siblings(ctx context.Context) (n int, atLeast bool) {
	keys := slices.Compact(slices.Sorted(slices.Values(l.beside)))
	if len(keys) == 0 || l.holder == nil {
		return 0, false
	}
	return l.holder.withSiblings(ctx, keys), len(l.beside) == maxBeside
}
