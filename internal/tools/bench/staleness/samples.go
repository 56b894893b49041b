package staleness

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
)

// latencyReport is a node's response to GET /cluster/latencies. It has the most recent samples in
// microseconds, oldest first, and the total numbers of samples since the node started.
type latencyReport struct {
	Reads       []float64 `json:"reads_us"`
	Writes      []float64 `json:"writes_us"`
	LocalReads  []float64 `json:"local_reads_us"`
	LocalWrites []float64 `json:"local_writes_us"`
	// WritesOf and LocalWritesOf identify the write to which each element of Writes and LocalWrites
	// belongs.
	WritesOf      []uint32 `json:"writes_of"`
	LocalWritesOf []uint32 `json:"local_writes_of"`

	Taken struct {
		Reads       uint64 `json:"reads"`
		Writes      uint64 `json:"writes"`
		LocalReads  uint64 `json:"local_reads"`
		LocalWrites uint64 `json:"local_writes"`
	} `json:"taken"`
}

// maxReportBytes limits the size of a latencyReport. Four lists of 1,024 samples take about 30 KB.
const maxReportBytes = 4 << 20

// fetchSamples returns the latency report of each target. If a target does not respond or provides
// no samples, its report is empty, and the prediction relies on the other targets.
func (r *run) fetchSamples(ctx context.Context) []latencyReport {
	reports := make([]latencyReport, len(r.Targets))
	for i, target := range r.Targets {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, r.URL(target)+"/cluster/latencies", nil)
		if err != nil {
			continue
		}
		response, err := r.httpClient.Do(request)
		if err != nil {
			continue
		}
		if response.StatusCode != http.StatusOK || json.NewDecoder(io.LimitReader(response.Body, maxReportBytes)).Decode(&reports[i]) != nil {
			reports[i] = latencyReport{}
		}
		response.Body.Close()
	}
	return reports
}

// samples holds the replica response times, in microseconds, that all targets recorded during one
// phase.
type samples struct {
	reads, writes, localReads, localWrites []float64

	// completeWrites holds the writes that have samples from all replicas. Each element starts with
	// the time of the coordinator's local replica.
	completeWrites [][]float64
}

// samplesBetween returns the samples that were taken between two calls of fetchSamples. A write is
// complete if it has samples from n replicas.
func samplesBetween(before, after []latencyReport, n int) (s samples) {
	for i, a := range after {
		b, t := before[i].Taken, a.Taken
		writes, local := samplesSince(a.Writes, b.Writes, t.Writes), samplesSince(a.LocalWrites, b.LocalWrites, t.LocalWrites)
		s.reads = append(s.reads, samplesSince(a.Reads, b.Reads, t.Reads)...)
		s.writes = append(s.writes, writes...)
		s.localReads = append(s.localReads, samplesSince(a.LocalReads, b.LocalReads, t.LocalReads)...)
		s.localWrites = append(s.localWrites, local...)
		if len(a.WritesOf) == len(a.Writes) && len(a.LocalWritesOf) == len(a.LocalWrites) {
			localOf, writesOf := samplesSince(a.LocalWritesOf, b.LocalWrites, t.LocalWrites), samplesSince(a.WritesOf, b.Writes, t.Writes)
			s.completeWrites = append(s.completeWrites, groupByWrite(n, localOf, local, writesOf, writes)...)
		}
	}
	return s
}

// samplesSince returns the suffix of times that a node added while its total number of samples grew
// from before to now. If the total has decreased, the node has restarted, and all its samples are
// new.
func samplesSince[T any](times []T, before, now uint64) []T {
	if now < before {
		before = 0
	}
	return times[len(times)-int(min(now-before, uint64(len(times)))):]
}

func (s *samples) totalCount() int {
	return len(s.reads) + len(s.writes) + len(s.localReads) + len(s.localWrites)
}

// hasEnough reports whether there are enough samples of every kind for a prediction. Fewer samples
// would not represent the tail of the distribution.
func (s *samples) hasEnough() bool {
	const minSamples = 16
	return min(len(s.reads), len(s.writes), len(s.localReads), len(s.localWrites)) >= minSamples
}

// groupByWrite groups latency samples by the write to which they belong. localIDs and remoteIDs
// identify the write of each sample in local and remote. Each group starts with the local sample.
// Writes that do not have exactly n samples are omitted.
func groupByWrite(n int, localIDs []uint32, local []float64, remoteIDs []uint32, remote []float64) (all [][]float64) {
	byWrite := make(map[uint32][]float64, len(local))
	for i, id := range localIDs {
		byWrite[id] = append(byWrite[id], local[i])
	}
	for i, id := range remoteIDs {
		if times := byWrite[id]; len(times) > 0 {
			byWrite[id] = append(times, remote[i])
		}
	}
	// Iterate in a fixed order, so that the same seed gives the same prediction.
	for _, id := range localIDs {
		if times := byWrite[id]; len(times) == n {
			all = append(all, times)
		}
		delete(byWrite, id)
	}
	return all
}
