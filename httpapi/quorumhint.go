package httpapi

import (
	"errors"
	"fmt"
	"strings"

	"cartwheel/quorum"
)

// hintedError is an error of the coordinator with advice that depends on the request's parameters, which the
// coordinator does not know. The hint consists of complete lines.
type hintedError struct {
	error
	hint string
}

func (e hintedError) Unwrap() error { return e.error }

// hintOf returns the advice that withWriteHint has attached to err, or "".
func hintOf(err error) string {
	hinted, _ := errors.AsType[hintedError](err)
	return hinted.hint
}

// withWriteHint attaches advice to the error of a put or delete whose quorum was invalid or was not reached.
// Only failed writes get here.
func (a *API) withWriteHint(err error, as op, o *object, options quorum.Options) error {
	usesRW := as == opDelete && !o.params.r.set && !o.params.w.set
	if invalid, ok := errors.AsType[*quorum.LevelError](err); ok && usesRW && (invalid.Level == "R" || invalid.Level == "W") {
		return hintedError{err, "For a delete, rw sets both r and w.\n"}
	}
	if invalid, ok := errors.AsType[*quorum.LevelError](err); ok && fromProperties(o, invalid.Level) {
		return hintedError{err, "The request does not set this quorum, so it is a property of the bucket or its type; correct that property.\n"}
	}
	missed, ok := errors.AsType[*quorum.UnsatisfiedError](err)
	if ok && usesRW && missed.R1Suffices {
		// The read before the delete failed. With r=1 that read would succeed, but the write would still need the bucket's w.
		missed.R1Suffices = false
		return hintedError{err, strings.Replace(tryR1, "r=1", "rw=1", 1)}
	}
	if !ok || !smallerWSuffices(missed, options) {
		return err
	}
	n, got := missed.Receipt.N, missed.Got
	var hint string
	var lower []string // the parameters to send
	if replicasFor(options.W, n) > got {
		name := "w"
		if usesRW {
			name = "rw"
		}
		lower = append(lower, fmt.Sprintf("%s=%d", name, got))
	}
	if source := a.dwSource(o); source != "" && replicasFor(options.DW, n) > got {
		hint = fmt.Sprintf("%s sets dw=%v explicitly, so lowering only w does not help.\n", source, options.DW)
		lower = append(lower, fmt.Sprintf("dw=%d", got))
	}
	if len(lower) == 0 {
		return err
	}
	return hintedError{err, hint + "With " + strings.Join(lower, " and ") + " the request can succeed, " +
		"but a write on fewer replicas is more easily lost or missed by a read.\n"}
}

// fromProperties reports whether the W, DW or PW of a write is the bucket's, because the request does not set it.
func fromProperties(o *object, level string) bool {
	p := &o.params
	return p.consistency <= asBucketSays && (level == "W" && !p.w.set && !p.rw.set || level == "DW" && !p.dw.set || level == "PW" && !p.pw.set)
}

// smallerWSuffices reports whether the replicas that a failed write reached satisfy everything except W and DW.
func smallerWSuffices(e *quorum.UnsatisfiedError, o quorum.Options) bool {
	n := e.Receipt.N
	return (e.Level == "W" || e.Level == "DW") && e.Got > 0 &&
		replicasFor(o.PW, n) <= e.Receipt.Primaries && replicasFor(o.NodeConfirms, n) <= e.Got
}

// replicasFor returns how many of n replicas a quorum requires.
func replicasFor(l quorum.Level, n int) int {
	switch l {
	case quorum.LevelQuorum:
		return n/2 + 1
	case quorum.LevelAll:
		return n
	}
	return int(l)
}

// dwSource names what sets the dw of a write explicitly. It returns "" if dw follows w.
func (a *API) dwSource(o *object) string {
	switch named := o.params.consistency; {
	case o.params.dw.set:
		return "The request"
	case named > asBucketSays:
		return "The parameter consistency=" + consistencyNames[named]
	case !a.cfg.Properties.Set().Bucket(o.key.Type, o.key.Bucket).DWFollowsW:
		return "A property of the bucket or its type"
	}
	return ""
}
