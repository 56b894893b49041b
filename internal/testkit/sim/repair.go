package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"cartwheel/antientropy"
	"cartwheel/internal/nodeparts"
	"cartwheel/node"
)

// This file configures and inspects the repair mechanisms of a node.

// configureRepair sets the plan's hint limit and reaping delay, and shortens the anti-entropy
// intervals so that repairs finish within a history.
func configureRepair(cfg *node.Config, p plan) {
	cfg.Storage.MaxHintBytes = p.hintBytes
	if cfg.ReapAfter = -1; p.reaps {
		cfg.ReapAfter = reapAfter
	}
	cfg.AntiEntropy = antientropy.Config{Interval: 2 * time.Second, Pause: 300 * time.Millisecond, CallTimeout: 3 * time.Second}
}

// ingestBytes returns how much a repair gathers for one table. It returns 0 if the nodes keep their
// defaults, with which they merge their few records. The early regression seeds always do.
func (p plan) ingestBytes() int64 {
	rng := rand.New(rand.NewPCG(p.seed, 81))
	keepsMerging := p.seed < firstReapingSeed || rng.IntN(4) == 0
	if keepsMerging && !p.isCopyPhase {
		return 0
	}

	sizes := []int64{1, 2 << 10, 1 << 20}
	return sizes[rng.IntN(len(sizes))]
}

// configureIngestion makes a node store even a single copied record as a table, if the plan says so.
func configureIngestion(cfg *node.Config, p plan, d *disk) {
	if p.ingestBytes() == 0 {
		return
	}

	cfg.AntiEntropy.IngestBytes = p.ingestBytes()
	cfg.Storage.MinIngestBytes = 1
	cfg.Storage.BeforeInstall = d.delayTable
	if p.isCopyPhase {
		cfg.Storage.Read = d.read
	}
}

// pendingRepairs describes why the node's replicas are not in sync yet. It returns "" if they are
// in sync.
func pendingRepairs(n *node.Node) string {
	if n.Whole() {
		return ""
	}
	r := n.Repair()
	pending := []string{"not in sync"}
	for _, h := range r.Hints {
		pending = append(pending, fmt.Sprintf("%d hints for %s (%s)", h.Count, h.Owner, h.Error))
	}
	for _, d := range r.Dirty {
		pending = append(pending, fmt.Sprintf("partitions %v of %s need repair", d.Partitions, d.Owner))
	}
	if len(r.Unsure) > 0 {
		pending = append(pending, fmt.Sprintf("partitions %v are recovering", r.Unsure))
	}
	if r.Rebuilding > 0 {
		pending = append(pending, fmt.Sprintf("%d partitions have no Merkle tree", r.Rebuilding))
	}
	if r.Strays.Records > 0 {
		pending = append(pending, fmt.Sprintf("%d records are misplaced", r.Strays.Records))
	}
	for _, v := range r.Verified {
		if v.Never > 0 {
			pending = append(pending, fmt.Sprintf("partitions are unverified: %+v", v))
		}
	}

	losses := nodeparts.Of(n).Losses
	if open := losses.Open(); len(open) > 0 {
		uncompared := losses.Uncompared()
		pending = append(pending, fmt.Sprintf("%d incidents are open, and %d await a comparison", len(open), len(uncompared)))
	}
	return strings.Join(pending, ", ")
}

// isRecovering reports whether the node has recovering partitions, for which it serves no reads.
func isRecovering(n *node.Node) bool { return len(n.Repair().Unsure) > 0 }

// repairStatsOf returns the node's repair and reaping counters.
func repairStatsOf(n *node.Node) RepairStats {
	s, r := n.Coordinator().Stats(), n.Reaping()
	stats := RepairStats{Hints: s.HintsSent, ReadRepairs: s.ReadRepairs, Reaped: r.Reaped, Quarantined: r.SetAside}
	store := nodeparts.Of(n).Store.Stats()
	stats.StubWrites, stats.StubEvictions = store.StubWrites, store.StubEvictions
	stats.Ingested = store.Ingested
	stats.Drift = nodeparts.Of(n).AntiEntropy.Stats().Drift
	for _, sample := range n.Linearizable().Metrics() {
		if strings.HasSuffix(sample.Name, "linearizable_refusals_total") {
			stats.RefusedRounds = uint64(sample.Value)
		}
	}
	return stats
}
