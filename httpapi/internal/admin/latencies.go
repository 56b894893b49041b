package admin

import (
	"net/http"
	"time"

	"cartwheel/internal/server/web"
	"cartwheel/quorum"
)

// latenciesView is the response of /cluster/latencies. It holds the recent replica latencies that
// this node's coordinator has sampled, in microseconds and oldest first.
type latenciesView struct {
	Node        string    `json:"node"`
	Reads       []float64 `json:"reads_us"`
	Writes      []float64 `json:"writes_us"`
	LocalReads  []float64 `json:"local_reads_us"`
	LocalWrites []float64 `json:"local_writes_us"`
	// These lists identify the write of each sample in Writes and LocalWrites. Samples with equal
	// numbers belong to the same write.
	WritesOf      []uint32 `json:"writes_of"`
	LocalWritesOf []uint32 `json:"local_writes_of"`

	Taken sampleCounts `json:"taken"`
}

// sampleCounts holds the number of samples since the node started. By comparing two responses, a
// client can tell which samples are new.
type sampleCounts struct {
	Reads       uint64 `json:"reads"`
	Writes      uint64 `json:"writes"`
	LocalReads  uint64 `json:"local_reads"`
	LocalWrites uint64 `json:"local_writes"`
}

// getLatencies serves this node's recent latency samples of reads and writes, in microseconds.
func (g *Group) getLatencies(c *web.Context, _ *http.Request) *web.Error {
	l := g.cfg.Coordinator.Latencies()
	c.JSON(http.StatusOK, latenciesView{
		Node:  g.cfg.Node.Status().Name,
		Reads: toMicroseconds(l.Reads), Writes: toMicroseconds(l.Writes), LocalReads: toMicroseconds(l.LocalReads), LocalWrites: toMicroseconds(l.LocalWrites),
		WritesOf: operationIDs(l.Writes), LocalWritesOf: operationIDs(l.LocalWrites),
		Taken: sampleCounts{l.Reads.Taken, l.Writes.Taken, l.LocalReads.Taken, l.LocalWrites.Taken},
	})
	return nil
}

// toMicroseconds returns the sampled times in microseconds, rounded to 0.1 because finer digits are
// clock noise.
func toMicroseconds(s quorum.Sampled) []float64 {
	us := make([]float64, len(s.Times))
	for i, d := range s.Times {
		us[i] = float64(d.Round(100*time.Nanosecond)) / float64(time.Microsecond)
	}
	return us
}

// operationIDs returns the operation number of each sample. The result is never nil, so that it is
// encoded as [] rather than null.
func operationIDs(s quorum.Sampled) []uint32 { return append([]uint32{}, s.Of...) }
