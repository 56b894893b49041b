package check

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"cartwheel/client"
)

// trialStore is the part of *client.Client that a trial uses.
type trialStore interface {
	store
	Delete(context.Context, client.Key, client.DeleteOptions) (client.Receipt, error)
	Close()
}

// trialPlan holds the choices for one trial.
type trialPlan struct {
	key string
	// These are the indices of the endpoints for the first write, the second write and the read.
	creator, writer, reader int

	firstLevel   string
	firstContext string // covers the values of earlier trials on the key
	deletes      bool   // the second write is a delete
	hasContext   bool   // the second write has the context of the first, so no node reads before it
	repeat       int    // as in Op
}

// trialClient runs the trials of one worker. It has its own Go clients, because a shared client
// cannot say which request a warning belongs to.
type trialClient struct {
	*worker
	load    *loadState
	stores  []trialStore // parallel to Run.endpoints
	warning string       // the warning of the current operation
}

// connectTrials prepares the worker for the workload quorums, if the run has that workload. The
// caller must call closeTrials, even after an error.
func (w *worker) connectTrials() error {
	if !w.run.cfg.checksQuorums() {
		return nil
	}

	c := &trialClient{worker: w, load: w.run.loadByName(quorumsWorkload)}
	w.trials = c
	for _, e := range w.run.endpoints {
		s, err := w.run.openTrialStore(e.name, func(text string) { c.warning = text })
		if err != nil {
			return err
		}
		c.stores = append(c.stores, s)
	}
	return nil
}

func (w *worker) closeTrials() {
	if w.trials == nil {
		return
	}
	for _, s := range w.trials.stores {
		s.Close()
	}
}

// drawPlan returns a random trial on a new key.
func (c *trialClient) drawPlan() trialPlan {
	return trialPlan{
		key:        fmt.Sprintf("k%d-%d", c.client, c.seq+1),
		creator:    c.run.pickLoadIndex(c.rng),
		writer:     c.run.pickLoadIndex(c.rng),
		reader:     c.run.pickLoadIndex(c.rng),
		firstLevel: levelDefault,
		deletes:    c.rng.IntN(2) == 0,
		hasContext: c.rng.IntN(2) == 0,
	}
}

// runTrial runs and records a trial. It stops at the first operation that does not succeed, and
// then returns false. A trial counts as three operations for the rate limit.
func (c *trialClient) runTrial(ctx context.Context, p trialPlan) (t trial, isComplete bool) {
	c.nextOpAt = c.nextOpAt.Add(2 * c.run.opInterval())

	t.first = c.startTrialOp(p, typeWrite, p.firstLevel)
	written := c.put(ctx, t.first, p.creator, client.PutOptions{Context: p.firstContext, AddSibling: true, ReturnBody: true})
	if t.first.Outcome != outcomeOK {
		return t, false
	}

	t.second = c.startTrialOp(p, typeWrite, levelDefault)
	var replaced string
	if p.hasContext {
		replaced = written.Context
		t.second.Context = t.first.ID
	}
	if p.deletes {
		c.delete(ctx, t.second, p.writer, replaced)
	} else {
		c.put(ctx, t.second, p.writer, client.PutOptions{Context: replaced})
	}
	if t.second.Outcome != outcomeOK {
		return t, false
	}

	t.read = c.startTrialOp(p, typeRead, levelDefault)
	found := c.get(ctx, t.read, p.reader)
	return t, found != nil
}

func (c *trialClient) startTrialOp(p trialPlan, kind, level string) *Op {
	c.warning = ""

	op := c.startOp(c.load, kind, p.key, level)
	op.Repeat = p.repeat
	if kind == typeWrite {
		op.ID = op.id()
		op.Attempts = 1
	}
	return op
}

// put writes a new value through the endpoint with the index via, and records op.
func (c *trialClient) put(ctx context.Context, op *Op, via int, opts client.PutOptions) *client.Object {
	ctx, cancel := context.WithTimeout(ctx, c.clientTimeout())
	defer cancel()

	value := c.buildValue(c.load, op, nil)
	op.Digest = bodyDigest(value.Body)
	opts.Quorum = writeQuorum(op.Level, c.run.cfg.Timeout)
	written, err := c.stores[via].Put(ctx, c.load.bucket.Key(op.Key), value, opts)

	c.run.finishAttempt(op, c.run.endpoints[via], err)
	if err == nil {
		op.Receipt = written.Receipt.String()
		op.Status = http.StatusNoContent
		if opts.ReturnBody {
			op.Status = http.StatusOK
		}
	}
	c.record(op)
	return written
}

// delete is like put for a delete. A response of "not found" counts as success.
func (c *trialClient) delete(ctx context.Context, op *Op, via int, replaced string) {
	ctx, cancel := context.WithTimeout(ctx, c.clientTimeout())
	defer cancel()

	opts := client.DeleteOptions{Context: replaced}
	opts.Quorum = writeQuorum(op.Level, c.run.cfg.Timeout)
	receipt, err := c.stores[via].Delete(ctx, c.load.bucket.Key(op.Key), opts)

	status := http.StatusNoContent
	if _, isMissing := errors.AsType[*client.NotFoundError](err); isMissing {
		status = http.StatusNotFound
		err = nil
	}

	op.Delete = true
	c.run.finishAttempt(op, c.run.endpoints[via], err)
	if err == nil {
		op.Receipt = receipt.String()
		op.Status = status
	}
	c.record(op)
}

// get is like put for a read. It returns nil if the read has failed.
func (c *trialClient) get(ctx context.Context, op *Op, via int) *readResult {
	e := &endpoint{store: c.stores[via], name: c.run.endpoints[via].name}
	found := c.run.sendGet(ctx, c.load, op, e)
	c.record(op)
	return found
}

func (c *trialClient) clientTimeout() time.Duration { return c.run.cfg.Timeout + responseGrace }

func (c *trialClient) record(op *Op) {
	op.Warning = c.warning
	c.run.history.add(op)
}
