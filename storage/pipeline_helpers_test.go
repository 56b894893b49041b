package storage

import (
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// batchGate pauses the batch writer after its first batch, so that the operations that arrive in
// the meantime share a batch.
type batchGate struct {
	hooks   hooks
	entered chan struct{}
	held    chan struct{}
	once    sync.Once
}

func newBatchGate() *batchGate {
	h := &batchGate{hooks: defaultHooks(), entered: make(chan struct{}), held: make(chan struct{})}
	h.hooks.synced = func() {
		h.once.Do(func() {
			close(h.entered)
			<-h.held
		})
	}
	return h
}

func (h *batchGate) release() { close(h.held) }

// mustPutHeld submits a put, and returns when the put is durable and the batch writer is paused.
func mustPutHeld(t *testing.T, s *Store, h *batchGate, k Key, w vclock.Write) (o vclock.Object) {
	t.Helper()
	s.Put(Put{
		Key: k, Write: w, Minted: func(made vclock.Object) { o = made },
		Done: func(_ vclock.Object, err error) {
			if err != nil {
				t.Error(err)
			}
		},
	})
	<-h.entered
	return o
}

// pipelineDriver sends operations to a store whose batch writer can be paused at breakpoints, and
// records the resulting events in order.
type pipelineDriver struct {
	t             *testing.T
	s             *Store
	before, after chan *breakpoint // breakpoints before the next commit and after the next batch

	mu       sync.Mutex
	events   []string
	inFlight sync.WaitGroup // operations that have not completed
}

// breakpoint pauses the batch writer until resume receives a value. Before a commit, a non-nil
// error fails that commit.
type breakpoint struct {
	reached chan struct{}
	resume  chan error
}

func newPipelineDriver(t *testing.T, cfg Config) *pipelineDriver {
	f := &pipelineDriver{t: t, before: make(chan *breakpoint, 1), after: make(chan *breakpoint, 1)}
	h := defaultHooks()
	if cfg.FreeBytes != nil {
		h.free = func(string) (int64, error) { return cfg.FreeBytes(), nil }
	}
	commit := h.Commit
	h.Commit = func(txn *badger.Txn, at uint64) error {
		if err := waitAtBreakpoint(f.before); err != nil {
			return err
		}
		return commit(txn, at)
	}
	h.synced = func() { f.recordEvent("durable", nil); waitAtBreakpoint(f.after) }
	if observerOf(&cfg).Committed == nil {
		observerOf(&cfg).Committed = func(c Change, _, _ vclock.Object) { f.recordEvent("changed "+c.Key.Name, nil) }
	}
	f.s = mustOpenHooked(t, cfg, h)
	return f
}

func (f *pipelineDriver) breakpoints(late bool) chan *breakpoint {
	if late {
		return f.after
	}
	return f.before
}

func waitAtBreakpoint(stops chan *breakpoint) error {
	select {
	case s := <-stops:
		close(s.reached)
		return <-s.resume
	default:
		return nil
	}
}

func setBreakpoint(stops chan *breakpoint) *breakpoint {
	s := &breakpoint{reached: make(chan struct{}), resume: make(chan error, 1)}
	stops <- s
	return s
}

func (f *pipelineDriver) recordEvent(what string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case errors.Is(err, ErrFenced):
		what += ": fenced"
	case errors.Is(err, ErrHintsFull):
		what += ": full"
	case err != nil:
		f.t.Errorf("%s: %v", what, err)
	}
	f.events = append(f.events, what)
}

// expectEvents checks the events that were recorded since the last call.
func (f *pipelineDriver) expectEvents(notes ...string) {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if fmt.Sprintf("%q", f.events) != fmt.Sprintf("%q", notes) {
		f.t.Errorf("events %q\n  want %q", f.events, notes)
	}
	f.events = nil
}

// startOp counts an operation as in flight, and returns the function that records its outcome.
func (f *pipelineDriver) startOp(name string) (answer func(error)) {
	f.inFlight.Add(1)
	return func(err error) { f.recordEvent(name, err); f.inFlight.Done() }
}

// put submits a put and returns when its dot is assigned. By then all earlier operations have been
// applied.
func (f *pipelineDriver) put(name string, k Key, w vclock.Write) vclock.Object {
	minted, answer := make(chan vclock.Object, 1), f.startOp(name)
	f.s.Put(Put{Key: k, Write: w, Minted: func(o vclock.Object) { minted <- o },
		Done: func(_ vclock.Object, err error) { answer(err) }})
	return <-minted
}

// putAsync is like put, but does not wait. If a dot is assigned, it records the event "minted".
func (f *pipelineDriver) putAsync(name string, k Key) {
	answer := f.startOp(name)
	f.s.Put(Put{
		Key: k, Write: blindWrite("sent"), Minted: func(vclock.Object) { f.recordEvent("minted", nil) },
		Done: func(_ vclock.Object, err error) { answer(err) },
	})
}

func (f *pipelineDriver) merge(name string, k Key, o vclock.Object) {
	f.s.Merge(Merge{Key: k, Object: o, Done: f.startOp(name)})
}

func (f *pipelineDriver) drop(name string, k Key, digest uint64) {
	answer := f.startOp(name)
	f.s.Drop(Drop{Key: k, Digest: digest, Done: func(dropped bool, err error) { answer(err) }})
}

// snapshot queues an opSnapshot, and calls see with a transaction at that snapshot.
func (f *pipelineDriver) snapshot(name string, see func(txn engine.Snapshot)) {
	answer := f.startOp(name)
	f.s.submit(&op{kind: opSnapshot, size: opOverheadBytes, onSnapshot: func(uint64) { f.recordEvent("began", nil) },
		doneSnapshot: func(at uint64, err error) {
			if err == nil {
				txn := f.s.db.At(at)
				see(txn)
				f.s.db.Snapshots.Release(at)
			}
			answer(err)
		}})
}
