package bulk

import (
	"cmp"
	"context"
	"slices"
	"time"
)

const (
	// maxGrownBatch is the number of records per request above which a load gets no faster.
	maxGrownBatch = 500
	// slowChunkTime is the time for one chunk, with its retries, above which the load's earlier rate no longer counts.
	slowChunkTime = 2 * time.Second
)

// batchSize returns the number of records for the next requests. Batches grow only so far that the records in flight are
// one second's work. Under a rate limit, larger batches would make the other workers wait until their retries run out.
func (l *Loader) batchSize() int {
	size := max(l.Batch, 1)
	if !l.GrowBatches {
		return size
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	perSecond := int(float64(l.recentlyDone) / max(time.Since(l.recentSince).Seconds(), 1))
	return max(size, min(perSecond/cmp.Or(l.MaxBatches, l.Clients), maxGrownBatch))
}

// splitChunk divides items into chunks of at most batch items, in which all keys have the same coordinator. A node would
// otherwise forward most lines of a batch in a large cluster. splitChunk also returns the number of coordinators.
func splitChunk(items []*loadItem, batch int, coordinator func(key string) string) (chunks [][]*loadItem, coordinators int) {
	var groups [][]*loadItem
	indices := map[string]int{}
	for _, i := range items {
		name := coordinator(i.key)
		if _, ok := indices[name]; !ok {
			indices[name], groups = len(groups), append(groups, nil)
		}
		groups[indices[name]] = append(groups[indices[name]], i)
	}
	for _, group := range groups {
		chunks = appendChunks(chunks, group, batch)
	}
	return chunks, len(groups)
}

// appendChunks divides items into chunks that end at batch items or at chunkBytes, and appends them to chunks.
func appendChunks(chunks [][]*loadItem, items []*loadItem, batch int) [][]*loadItem {
	start, size := 0, 0
	for n, i := range items {
		end := n + 1
		if size += i.size(); size >= chunkBytes || end-start == batch || end == len(items) {
			chunks = append(chunks, slices.Clone(items[start:end])) // A subslice would keep all items in memory.
			start, size = end, 0
		}
	}
	return chunks
}

// dispatchBeforeFailure is called with the unsent chunks of a load that has stopped. If StopOnError has stopped the load, it
// sends the records that precede the failed record in the file, which grouping may have put into later chunks. None of those
// records is large, because a large record is the last that nextRecords returns.
func (l *Loader) dispatchBeforeFailure(ctx context.Context, unsent [][]*loadItem, chunks chan<- []*loadItem, batches chan<- struct{}) error {
	l.mu.Lock()
	failedAt := l.failedAt
	l.mu.Unlock()
	for _, chunk := range unsent {
		chunk = slices.DeleteFunc(chunk, func(i *loadItem) bool { return i.position.Compare(failedAt) >= 0 })
		if len(chunk) == 0 {
			continue
		}
		if len(chunk) > 1 {
			batches <- struct{}{}
		}
		select {
		case chunks <- chunk:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// clientCoordinator returns the name of the member that should receive a key, or "" if the client is not ring-aware.
func (l *Loader) clientCoordinator(key string) string {
	if l.Client == nil {
		return ""
	}
	return l.Client.Coordinator(l.Bucket.Key(key))
}
