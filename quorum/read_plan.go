package quorum

import (
	"context"
	"errors"
	"time"
)

// ReadReasons says why a key is read before it is written. A write performs the numbered reads for which it has a reason, in
// their order, and no others. For example, curl's PUT performs only read 1, and an increment none.
type ReadReasons uint16

const (
	// Read 1, on the receiving node, serves all of the following reasons at once. Updates skip it. For a replacement, it is repeated
	// if a pause has cut it short, and with ForRetry if the replicas differ.
	ForCondition      ReadReasons = 1 << iota // the write has conditions, and its key was not generated
	ForMissingContext                         // a put has no context, and the bucket requires one
	ForDeletion                               // a delete has no context
	ForReplacement                            // a put below /v1 has no context
	// ForRetry applies to a write with an idempotency key, and to one with a request id that deletes or replaces the current
	// values. A delete of a data type needs it only for its conditions.
	ForRetry

	ForConfirmation // Read 2, on the receiving node: read 1 has found a replaced attempt, and the write needs a majority in each zone.
	ForSession      // Read 3, on the receiving node: a removal without a context must find what its session has seen.

	// Read 4 is for a write with a request id: on an interrupted node, and on a receiving node for a numbered retry or if that node
	// appears to be cut off, unless read 1 has just reached a majority. An isolated node would otherwise store a copy, and bring
	// it back after the retry has been replaced elsewhere.
	forReachability
	// Read 5, on each interrupted node, is for a write with a request id or last-write-wins, except for a removal. The node may lack
	// both the retry and the writes that followed (docs/decisions/0047). If the zones rule it out, it reads all owners instead.
	forInterruption

	// Read 6, on the node that applies an update, has one of these two reasons.
	forUpdate  // the update is a numbered retry or has an idempotency key, or the store has refused it with ReadFirst
	forRemoval // the update removes something without a context
)

// Has reports whether any of the given reasons applies.
func (why ReadReasons) Has(reasons ReadReasons) bool { return why&reasons != 0 }

// PlannedWrite holds the facts about a write on which its reads depend.
type PlannedWrite struct {
	Options
	Attempt  int  // as in PutRequest
	Replicas int  // the number of replicas that n_val stands for
	PerZone  bool // N counts per zone

	quorums writeQuorums // only the coordinator's own reads need these two fields
	isLocal bool         // the quorums count one zone
}

// ReadPlan is a read that precedes a write.
type ReadPlan struct {
	GetRequest          // the caller adds the key, and may add the request id, the quota and the session
	Reasons             ReadReasons
	IsOptional          bool // the write proceeds if replicas are missing
	MayHaveChangedZones bool // the write may be a retry whose earlier attempt is known only in another zone
}

// optionalReadTime limits a read without which the write can proceed.
const optionalReadTime = time.Second

// PlanRead returns the read that serves one group of reasons. Unless a reason says otherwise, the read has the options
// of the write, and the write fails with it.
func PlanRead(why ReadReasons, w *PlannedWrite) ReadPlan {
	p := ReadPlan{GetRequest: GetRequest{Options: w.Options}, Reasons: why, MayHaveChangedZones: w.Attempt != 1 && w.CountsOneZone(w.PerZone)}
	p.IsOptional = !why.Has(ForCondition | ForMissingContext | ForDeletion | ForConfirmation | ForSession | forRemoval)
	p.Partial = p.IsOptional && why.Has(ForReplacement|forInterruption)
	p.AllowStub = p.IsOptional && why.Has(ForReplacement)
	switch {
	case why.Has(ForRetry | ForConfirmation):
		// A majority overlaps with the acknowledgements of an earlier attempt. The replicas are repaired at once, because one of
		// them will probably assign the write's dot. A fallback node cannot rule out an earlier attempt.
		p.RepairBefore, p.Sloppy = true, p.Sloppy && !p.Partial
		isMinority := p.R == LevelLocalQuorum || p.R >= 0 && int(p.R) <= w.Replicas/2
		switch {
		case why.Has(ForConfirmation), p.Partial && p.MayHaveChangedZones:
			p.R = LevelEachQuorum
		case isMinority && w.WritesLocally():
			p.R = LevelLocalQuorum
		case isMinority:
			p.R = LevelQuorum
		}
	case why == forReachability: // A replica that replies to the read could also acknowledge the write.
		p.R, p.PR, p.RepairBefore, p.votesOnly = Level(w.quorums.w), Level(w.quorums.pw), false, true
		if w.WritesLocally() {
			p.R = LevelLocalQuorum
		} else if w.PerZone && !w.isLocal {
			p.R = LevelEachQuorum
		}
	case why == forInterruption:
		p.Options, p.uncounted = Options{N: w.N, R: LevelQuorum, W: Level(w.quorums.w), NotFoundOK: true, Lossy: w.Lossy}, true
		if w.isLocal || w.PerZone {
			p.R = LevelEachQuorum // The other attempt may have gone to another zone.
		}
	case why.Has(forUpdate | forRemoval):
		p.RepairBefore = false
	}
	return p
}

// Run reads with get, and deducts the time from the remaining timeout of the write.
func (p *ReadPlan) Run(ctx context.Context, get func(context.Context, GetRequest) (GetResult, error), timeout *time.Duration) (GetResult, error) {
	if p.Timeout = *timeout; p.IsOptional {
		p.Timeout = min(*timeout/2, optionalReadTime)
	}
	defer func(start time.Time) { *timeout -= time.Since(start) }(time.Now())
	return get(ctx, p.GetRequest)
}

// Tolerates reports whether the write proceeds after the read has failed with err. A read that only looks for an earlier
// attempt may fail in any way, because the owner that stores the write looks for that attempt too.
func (p *ReadPlan) Tolerates(err error) bool {
	_, missed := errors.AsType[*UnsatisfiedError](err)
	return p.Reasons == ForRetry || p.Reasons == forUpdate ||
		p.IsOptional && (missed || errors.Is(err, ErrTimeout) || errors.Is(err, ErrSessionUnsatisfied))
}
