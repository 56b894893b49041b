package objects

import (
	"errors"
	"fmt"
	"strings"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
)

// withWriteHint attaches advice to the error of a put or delete whose quorum was invalid or was not
// reached. It returns other errors unchanged.
func (q *Request) withWriteHint(err error) error {
	usesRW := q.Action == keyops.Delete && !q.params.r.Set && !q.params.w.Set
	if invalid, ok := errors.AsType[*quorum.LevelError](err); ok && usesRW && (invalid.Level == "R" || invalid.Level == "W") {
		return web.WithHint(err, "For a delete, rw sets both r and w.\n")
	}
	if invalid, ok := errors.AsType[*quorum.LevelError](err); ok && isBucketQuorum(&q.params, invalid.Level) {
		return web.WithHint(err, "This quorum comes from a property of the bucket or its type, not from the request; correct that property.\n")
	}
	missed, ok := errors.AsType[*quorum.UnsatisfiedError](err)
	if ok && usesRW && missed.R1Suffices {
		// The read before the delete failed. With r=1 that read would succeed, but the write would still need the bucket's w.
		missed.R1Suffices = false
		return web.WithHint(err, web.SmallerQuorumHint("rw", missed.Got))
	}
	if ok && q.removesUnseen && missed.R1Suffices && replicasFor(q.Options.W, q.Bucket.Replicas()) > missed.Got {
		missed.R1Suffices = false // The same holds for a remove, which has no parameter rw.
		return web.WithHint(err, fmt.Sprintf("With r=%d and w=%[1]d the request can succeed, but it may miss a recent update.\n", max(missed.Got, 1)))
	}
	if !ok || !smallerWSuffices(missed, q.Options) {
		return err
	}
	n, got := missed.Receipt.N, missed.Got
	var hint string
	var lower []string // the parameters to send
	if replicasFor(q.Options.W, n) > got {
		name := "w"
		if usesRW {
			name = "rw"
		}
		lower = append(lower, fmt.Sprintf("%s=%d", name, got))
	}
	if source := q.dwSource(); source != "" && replicasFor(q.Options.DW, n) > got {
		hint = fmt.Sprintf("%s sets dw=%v explicitly, so lowering only w does not help.\n", source, q.Options.DW)
		lower = append(lower, fmt.Sprintf("dw=%d", got))
	}
	if len(lower) == 0 {
		return err
	}
	if q.removesUnseen && replicasFor(q.Options.R, n) > got {
		lower = append(lower, fmt.Sprintf("r=%d", got))
	}
	return web.WithHint(err, hint+"With "+strings.Join(lower, " and ")+" the request can succeed, "+
		"but a write on fewer replicas is more easily lost or missed by a read.\n")
}

// removalHint follows the error of a delete or remove whose read has missed its quorum.
const removalHint = "Without a context, a delete or remove must first read the key's owners, so nothing was changed. " +
	"Try again later, or send the context of a read to remove only what that read has seen.\n"

// hasMissedRemovalRead reports whether the read before a delete or remove without a context has missed its quorum.
func (q *Request) hasMissedRemovalRead(missed *quorum.UnsatisfiedError) bool {
	mayRemove := q.removesUnseen || q.Action == keyops.Delete && !q.HasContext
	return mayRemove && missed != nil && missed.Level == "R" && !missed.Written
}

// updateHint follows the error of a read after which a merging update may read one replica. The clients look for this sentence.
const updateHint = "An update that merges siblings can continue with r=1.\n"

// letsUpdateContinue reports whether a read for a merge has missed only the default quorum, and whether the nodes that have
// replied could acknowledge a write. The values that a read of one replica misses then stay as siblings.
func (q *Request) letsUpdateContinue(missed *quorum.UnsatisfiedError) bool {
	if missed == nil || !missed.R1Suffices || q.Action != keyops.Get || !q.params.resolve.Set || q.Options.Lossy {
		return false
	}

	hasDefaultR := !q.params.r.Set && !q.params.consistency.setsQuorums() && q.Options.R == quorum.LevelQuorum
	return hasDefaultR && couldAcknowledge(missed.Receipt, q.Options)
}

// couldAcknowledge reports whether the nodes of a read's receipt are enough for the quorums of a write.
func couldAcknowledge(replied quorum.Receipt, o quorum.Options) bool {
	replicas := replied.Primaries
	if o.Sloppy {
		replicas = replied.Replicas
	}

	hasReplicas := max(replicasFor(o.W, replied.N), replicasFor(o.DW, replied.N)) <= replicas
	hasOwners := replicasFor(o.PW, replied.N) <= replied.Primaries
	return hasReplicas && hasOwners
}

// isBucketQuorum reports whether the named quorum (W, DW or PW) comes from the bucket's properties,
// because the request does not set it.
func isBucketQuorum(p *params, level string) bool {
	return !p.consistency.setsQuorums() && (level == "W" && !p.w.Set && !p.rw.Set || level == "DW" && !p.dw.Set || level == "PW" && !p.pw.Set)
}

// smallerWSuffices reports whether the replicas that a failed write reached satisfy everything except W and DW.
func smallerWSuffices(e *quorum.UnsatisfiedError, o quorum.Options) bool {
	if o.W.IsZoned() || o.DW.IsZoned() {
		return false // The error has the counts of one zone, but a number would count all zones.
	}
	n := e.Receipt.N
	return (e.Level == "W" || e.Level == "DW") && e.Got > 0 &&
		replicasFor(o.PW, n) <= e.Receipt.Primaries && replicasFor(o.NodeConfirms, n) <= e.Got
}

// replicasFor returns how many of n replicas a quorum requires.
func replicasFor(l quorum.Level, n int) int {
	switch l {
	case quorum.LevelQuorum, quorum.LevelLocalQuorum, quorum.LevelEachQuorum:
		return n/2 + 1
	case quorum.LevelAll:
		return n
	}
	return int(l)
}

// dwSource returns a phrase for an error message that says where the dw of a write was set: in the
// request, by a consistency preset, or in the bucket's properties. It returns "" if dw is unset and
// therefore follows w.
func (q *Request) dwSource() string {
	switch named := q.params.consistency; {
	case q.params.dw.Set:
		return "The request"
	case named.setsQuorums():
		return "The parameter consistency=" + consistencyNames[named]
	case !q.Bucket.DWFollowsW:
		return "A property of the bucket or its type"
	}
	return ""
}

// checkQuorums returns the error that the coordinator would return for a quorum above n_val.
func checkQuorums(o quorum.Options, replicas int) error {
	for _, q := range [...]struct {
		name  string
		level quorum.Level
	}{{"W", o.W}, {"DW", o.DW}, {"PW", o.PW}, {"node_confirms", o.NodeConfirms}, {"R", o.R}, {"PR", o.PR}} {
		if n := replicasFor(q.level, replicas); n > replicas {
			return &quorum.LevelError{Level: q.name, Value: n, N: replicas}
		}
	}
	return nil
}
