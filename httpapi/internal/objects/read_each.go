package objects

import (
	"context"
	"net/http"
	"sync"
	"time"

	"cartwheel/internal/server/web"
)

const (
	// maxListReads limits the reads in flight for all lists with values on one node.
	maxListReads = 256
	// readWindow limits the reads of one list that are running, or are finished and waiting for an earlier one. Fewer
	// reads are started if their values would exceed readWindowBytes, judging by the recent values.
	readWindow      = 32
	readWindowBytes = 1 << 20
)

// ReadEach reads the keys concurrently with the bucket's quorums, as a batch of gets does, and calls visit with the results
// in the order of the keys. A result has the status 200, 300 or 404, and no receipt.
//
// A read that fails stops ReadEach with a *web.Error, or with the error of ctx. An error from visit also stops it, and is
// returned. ReadEach returns when all its reads have finished.
func (r *Renderer) ReadEach(ctx context.Context, keys []string, visit func(key string, result *Result) error) error {
	budget := &r.group.router.ResponseBudget
	ctx, cancel := context.WithCancel(ctx)
	var reads sync.WaitGroup
	var replies [readWindow]chan Result // by the index of the key modulo readWindow
	started, visited := 0, 0
	defer func() {
		cancel()
		reads.Wait()
		for ; visited < started; visited++ {
			budget.Give((<-replies[visited%readWindow]).reserved)
		}
	}()
	for visited < len(keys) {
		window := min(readWindow, max(1, int(readWindowBytes/r.recentValueBytes)))
		for ; started < min(len(keys), visited+window); started++ {
			key, reply := keys[started], make(chan Result, 1)
			replies[started%readWindow] = reply
			reads.Go(func() { reply <- r.read(ctx, key) })
		}
		key, result := keys[visited], <-replies[visited%readWindow]
		visited++
		r.recentValueBytes = max(1, result.valueBytes, r.recentValueBytes/2)
		err := ctx.Err()
		switch {
		case err != nil:
		case result.Exists() || result.Status == http.StatusNotFound:
			result.Receipt = ""
			err = visit(key, &result)
		default:
			err = readError(&result)
		}
		if budget.Give(result.reserved); err != nil {
			return err
		}
	}
	return nil
}

// read runs the get of one key as the only line of a batch. The caller must release the result's reserved memory.
func (r *Renderer) read(ctx context.Context, key string) Result {
	select {
	case r.group.listReads <- struct{}{}:
		defer func() { <-r.group.listReads }()
	case <-ctx.Done():
		return errorResult(key, web.ExplainError(ctx.Err()))
	}
	b := batch{group: r.group, template: r.template, realm: r.realm, putOptions: r.options, deadline: time.Now().Add(r.options.Timeout)}
	return b.runLine(ctx, &batchLine{op: batchGet, key: key})
}

// readError returns the error of a list for the failed read of one of its keys. The read has already been counted as a
// rejection.
func readError(result *Result) *web.Error {
	e := &web.Error{Status: result.Status, Text: "the value of the key " + web.EncodeSegment(result.Key) + " cannot be read: " + result.Error + "\n"}
	e.Retry = e.Status == http.StatusServiceUnavailable
	return e
}
