package storage

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/storage/internal/engine"
)

// fakePipeline runs a committer without a database. The test plays the batch writer. A batch is full after two operations.
type fakePipeline struct {
	t       *testing.T
	queue   *queue
	writing *batch
	events  []string
}

func newFakePipeline(t *testing.T) *fakePipeline {
	f := &fakePipeline{t: t, queue: newQueue(100, mib, mib)}
	c := committer{commitEnv: commitEnv{
		queue: f.queue, snapshots: engine.NewSnapshots(1), hints: &hintSpace{}, txnBytes: 2, applying: &stopwatch{zero: time.Now()},
		newBatch: func(previous *batch, _ int) *batch { return &batch{previous: previous} },
		staging:  newStaging(0, nil), runBlobWriter: func(<-chan []*batchRecord) {},
		readRecords: func(*batch, []*op) {},
		applyOp: func(b *batch, o *op) {
			b.ops, b.bytes = append(b.ops, o), b.bytes+1
			f.note("apply " + o.key.Name)
		},
		runBatchWriter: func(batches <-chan *batch) {
			for b := range batches {
				f.writing = b
			}
		},
	}}
	go c.run() // The synctest bubble waits for this goroutine.
	t.Cleanup(f.queue.close)
	return f
}

func (f *fakePipeline) note(event string) { f.events = append(f.events, event) }

func (f *fakePipeline) push(o *op) {
	if err := f.queue.push(o); err != nil {
		f.t.Fatal(err)
	}
	synctest.Wait()
}

func (f *fakePipeline) merge(names ...string) {
	for _, name := range names {
		f.push(&op{kind: opMerge, key: Key{Name: name}, doneMerge: func(err error) { f.note(fmt.Sprint(name, ": ", err)) }})
	}
}

// finish ends the write of the current batch.
func (f *fakePipeline) finish(err error, isReady bool) {
	f.writing.err = err
	f.writing = nil
	f.queue.notify(writerEvents{done: true, ready: isReady})
}

// expect checks the number of operations that are being written, and the events since the last call.
func (f *fakePipeline) expect(writing int, events ...string) {
	f.t.Helper()
	synctest.Wait()
	if got := len(cmp.Or(f.writing, &batch{}).ops); got != writing || !slices.Equal(f.events, events) {
		f.t.Fatalf("writing %d operations after %q, want %d after %q", got, f.events, writing, events)
	}
	f.events = nil
}

func TestCommitterFillsOneBatchWhileAnotherIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakePipeline(t)
		f.merge("a", "b", "c", "d")
		f.expect(1, "apply a", "apply b", "apply c")
		f.finish(nil, false)
		f.expect(0, "a: <nil>")
		f.queue.notify(writerEvents{ready: true})
		f.expect(2, "apply d")
		f.queue.close() // Accepted operations must still complete.
		f.finish(nil, true)
		f.expect(1, "b: <nil>", "c: <nil>")
		f.finish(errors.New("failed"), true)
		f.expect(0, "d: failed")
	})
}

func TestCommitterTakesSnapshotsBetweenBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakePipeline(t)
		f.merge("a")
		f.push(&op{kind: opSnapshot, onSnapshot: func(uint64) { f.note("began") }, doneSnapshot: func(_ uint64, err error) { f.note(fmt.Sprint("scan: ", err)) }})
		f.merge("b")
		f.expect(1, "apply a")
		f.finish(nil, true)
		f.expect(1, "a: <nil>", "began", "scan: <nil>", "apply b")
		f.finish(nil, true)
		f.expect(0, "b: <nil>")
	})
}
