package client

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// ConsistencyLinearizable is a guard for [Quorum.Consistency]. The server rejects the request unless
// the bucket type is consistent. Requests in a consistent type are linearizable without it, too.
const ConsistencyLinearizable = "linearizable"

const (
	headerVersion = "X-Cartwheel-Version"
	// headerOutcome accompanies a failed write in a consistent type, and describes only that attempt.
	// In other types, it accompanies only a write that the key may have forgotten.
	headerOutcome     = "X-Cartwheel-Outcome"
	outcomeNotApplied = "not-applied"
	outcomeUnknown    = "unknown"
)

// ConditionError reports that a condition was false in a consistent bucket type. No attempt of the
// write was applied, and none will be. That includes earlier calls with the same id, unless the id has
// expired, which takes at least 5 minutes. The error matches [ErrPrecondition].
type ConditionError struct {
	// Version is the version that the key had when the condition was evaluated, or 0 if the key had no
	// value.
	Version uint64
	Err     *StatusError // the server's response
}

func (e *ConditionError) Error() string {
	if e.Version == 0 {
		return "client: a condition failed: the key has no value"
	}
	return fmt.Sprintf("client: a condition failed: the key has version %d", e.Version)
}

// Unwrap returns the server's response.
func (e *ConditionError) Unwrap() error { return e.Err }

// needsConsistentType reports whether a condition is set that must be evaluated atomically.
func (c Conditions) needsConsistentType() bool { return c.IfVersion != nil || c.IfAbsent }

// addGuard adds consistency=linearizable to query if the conditions need it, and returns query.
func (c Conditions) addGuard(query url.Values) url.Values {
	if c.needsConsistentType() {
		query.Set("consistency", ConsistencyLinearizable)
	}
	return query
}

// addWriteGuard is like addGuard for a write, of which every condition must be evaluated atomically.
func (c Conditions) addWriteGuard(query url.Values) url.Values {
	if c != (Conditions{}) {
		query.Set("consistency", ConsistencyLinearizable)
	}
	return query
}

// asETags returns the conditions with IfVersion and IfAbsent expressed as IfMatch and IfNoneMatch.
func (c Conditions) asETags() (Conditions, error) {
	switch {
	case !c.needsConsistentType():
	case c.IfVersion != nil && c.IfAbsent, c.IfMatch != "", c.IfNoneMatch != "":
		return c, fmt.Errorf("client: IfVersion and IfAbsent cannot be combined with each other, "+
			"or with IfMatch or IfNoneMatch: %w", ErrBadRequest)
	case c.IfAbsent || *c.IfVersion == 0:
		c.IfNoneMatch = "*"
	default:
		c.IfMatch = strconv.FormatUint(*c.IfVersion, 10)
	}
	return c, nil
}

// parseVersion returns the version in text, or 0 if there is none.
func parseVersion(text string) uint64 {
	if text == "" { // This is the common case, in which ParseUint would allocate an error.
		return 0
	}
	version, err := strconv.ParseUint(text, 10, 63)
	if err != nil {
		return 0
	}
	return version
}

func (r *response) version() uint64 { return parseVersion(r.header.Get(headerVersion)) }

// outcome returns what the response says about the effect of its own attempt, or "".
func (r *response) outcome() string {
	outcome := r.header.Get(headerOutcome)
	if outcome == "" && r.header.Get(headerRefused) == "true" {
		return outcomeNotApplied
	}
	return outcome
}

// isLinearizable reports whether the response shows that the bucket type is consistent.
func (r *response) isLinearizable() bool {
	return r.hasLinearizableOutcome() || r.receipt().Consistency == ConsistencyLinearizable
}

// hasLinearizableOutcome reports whether the response has an outcome that only a consistent type reports. Any key can
// forget a write, so only the receipt shows the type in that case.
func (r *response) hasLinearizableOutcome() bool {
	if r.isForgotten() {
		return r.receipt().Consistency == ConsistencyLinearizable
	}
	return r.header.Get(headerOutcome) != ""
}

// isForgotten reports whether the key no longer remembers if an earlier attempt was applied.
func (r *response) isForgotten() bool {
	return r.status == http.StatusConflict && r.outcome() == outcomeUnknown
}

// leavesWriteUnknown reports whether a write in a consistent type may have been applied, or may yet
// be, although this response to its latest attempt is not a success.
func (r *response) leavesWriteUnknown() bool {
	switch {
	case r.outcome() == outcomeUnknown:
		return true
	case r.status >= http.StatusInternalServerError:
		return r.maybeExecuted || r.outcome() != outcomeNotApplied && !r.isNotReady()
	}
	return r.maybeExecuted && r.ignoresEarlierAttempts()
}

// mayBeConsistent reports whether the call writes to a bucket type that could be consistent. Such a type
// must be told about a retry even if the caller has chosen the request id.
func (cl call) mayBeConsistent() bool {
	return cl.write && cl.header != nil && strings.HasPrefix(cl.path, "/types/")
}

// unknownWriteError returns the error for a write whose last response r leaves its outcome unknown.
func (cl call) unknownWriteError(r *response) error {
	err := cl.indeterminateError(r.statusError())
	err.Forgotten = r.isForgotten()
	return err
}

// conditions returns the conditions of a batch operation.
func (op *BatchOp) conditions() Conditions {
	return Conditions{IfVersion: op.IfVersion, IfAbsent: op.IfAbsent, IfMatch: op.IfMatch, IfNoneMatch: op.IfNoneMatch}
}

// setConditions validates the conditions of op, and copies them into the line.
func (l *batchLine) setConditions(op *BatchOp) error {
	if op.conditions() != (Conditions{}) && op.Kind != BatchPut && op.Kind != BatchDelete {
		return fmt.Errorf("only a put or a delete can have a condition: %w", ErrBadRequest)
	}
	tags, err := op.conditions().asETags()
	l.IfMatch, l.IfNoneMatch = tags.IfMatch, tags.IfNoneMatch
	return err
}
