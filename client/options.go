package client

import (
	"net/url"
	"strconv"
	"time"
)

// Quorum has the consistency settings and the timeout of a request. An empty field means that the
// bucket's property applies, so the zero value is a good default. A read ignores the write quorums,
// and a put with a context ignores the read quorums. A consistent bucket type refuses all quorums.
//
// R, PR, W, PW, DW, RW and NodeConfirms are a number such as "2", or one of "one", "quorum", "all"
// and "default". NotFoundOK, BasicQuorum and SloppyQuorum are "true", "false" or "default".
// R, W, DW and RW also accept [LocalQuorum] and [EachQuorum].
//
// If neither the request nor the bucket sets DW, it is the smaller of a quorum and W (RW for a
// delete). Setting W to "1" is therefore enough to have a write acknowledged by a single replica.
type Quorum struct {
	// Consistency is a named consistency level, such as [ConsistencyEventual] or [ConsistencyQuorum],
	// which sets several of the following fields at once. Fields that are set explicitly take
	// precedence.
	Consistency string
	// R is the number of replicas that must respond to a read. PR is how many of them must be
	// owners of the key (primaries), as opposed to fallback nodes.
	R, PR string
	// W is the number of replicas that must acknowledge a write. PW is how many of them must be
	// owners, and DW is how many must have stored the write.
	W, PW, DW string
	// RW sets both R and W for a delete that specifies neither.
	RW string
	// NodeConfirms is the number of distinct nodes that must respond.
	NodeConfirms string
	// NotFoundOK says whether an owner's "not found" counts towards R.
	NotFoundOK string
	// BasicQuorum says whether a read returns "not found" as soon as a majority of the replicas
	// lacks the key. It matters only if NotFoundOK is "false".
	BasicQuorum string
	// SloppyQuorum says whether fallback nodes count towards the quorums in place of unreachable
	// owners.
	SloppyQuorum string
	// ReadRepair says whether stale replicas are repaired "before" or "after" the response.
	ReadRepair string
	// Timeout is the time limit of one attempt. The default is [Config.Timeout]. An earlier
	// deadline of the context takes precedence.
	Timeout time.Duration
}

// The consistency levels for [Quorum.Consistency]. See also [ConsistencyLinearizable]. For the session level, use a [Session],
// which keeps the tokens.
const (
	// ConsistencyEventual waits for one replica, so a read may miss the latest write.
	ConsistencyEventual = "eventual"
	// ConsistencyQuorum waits for a majority of the owners, and does not count fallback nodes.
	ConsistencyQuorum = "quorum"
)

// GetOptions are the options of [Client.Get] and [Client.Head].
type GetOptions struct {
	Quorum
	Conditions
	// VTag selects the one sibling that has this [Value.VTag].
	VTag string
	// Resolve overrides the bucket's property "resolve", which is the rule with which the server
	// merges siblings in its response. Use [ResolveSiblings] to get the unmerged siblings.
	Resolve string
}

// ResolveSiblings is the [GetOptions.Resolve] rule that returns all siblings, even if the bucket
// normally merges them, and even if they are identical.
const ResolveSiblings = "siblings"

// setResolve adds the option Resolve to the parameters of a request, unless the option is empty.
func setResolve(query url.Values, rule string) {
	if rule != "" {
		query.Set("resolve", rule)
	}
}

// PutOptions are the options of [Client.Put] and [Client.Create].
type PutOptions struct {
	Quorum
	Conditions
	// Context is the [Object.Context] or [NotFoundError.Context] of a read. The write then replaces only
	// the values that the read has seen, and any newer value stays as a sibling.
	Context string
	// AddSibling makes a write without a context keep the key's current values as siblings, if the bucket
	// keeps siblings. The node then need not read the key first. Such a write uses Riak's path, which accepts any empty value.
	AddSibling bool
	// ReturnBody makes the write return the resulting object. Otherwise, the returned object has no
	// Context and no Values.
	ReturnBody bool
	// Resolve applies to the object that ReturnBody returns, as in [GetOptions.Resolve].
	Resolve string
	// RequestID identifies the write, so that a retry is not stored twice. It is a UUID, or 32
	// hexadecimal digits; see [NewRequestID]. By default, the client generates an id for each call, so set it
	// only if your application retries calls itself. Never use one id for two different writes.
	// Conditional writes and Create send the id as an idempotency key.
	RequestID string
	// IdempotencyKey is an alternative to RequestID that can be any 1 to 255 visible ASCII
	// characters, such as an order number. A retry gets the same response as the first attempt,
	// even if its conditions are no longer true, and Create returns the same key. It is an error to
	// set both fields.
	IdempotencyKey string
	// FirstAttempt promises that RequestID or IdempotencyKey has never been sent. Without this promise,
	// a busy linearizable key may have to report a failed condition as an unknown outcome.
	FirstAttempt bool
}

// DeleteOptions are the options of [Client.Delete].
type DeleteOptions struct {
	Quorum
	Conditions
	// Context is the [Object.Context] or [NotFoundError.Context] of the read whose values are deleted.
	// If it is empty, all current values are deleted.
	Context        string
	RequestID      string // as in PutOptions
	IdempotencyKey string // as in PutOptions
	FirstAttempt   bool   // as in PutOptions
}

// queryParams returns the query parameters for the fields that are set. It omits the timeout, which
// is computed for each attempt.
func (q Quorum) queryParams() url.Values {
	v := url.Values{}
	for _, p := range [...]struct{ name, value string }{
		{"consistency", q.Consistency}, {"r", q.R}, {"pr", q.PR}, {"w", q.W}, {"pw", q.PW}, {"dw", q.DW}, {"rw", q.RW},
		{"node_confirms", q.NodeConfirms},
		{"notfound_ok", q.NotFoundOK}, {"basic_quorum", q.BasicQuorum}, {"sloppy_quorum", q.SloppyQuorum}, {"read_repair", q.ReadRepair},
	} {
		if p.value != "" {
			v.Set(p.name, p.value)
		}
	}
	return v
}

// forRead returns the quorums for a read. It omits the write quorums,
// because a node refuses them on a read.
func (q Quorum) forRead() Quorum {
	// In a bucket with local quorums, the level "eventual" stays in the node's zone unless the request
	// names a quorum. If the write names a quorum, the read must name one too, so that both may use any zone.
	isEventual := q.Consistency == ConsistencyEventual
	if isEventual && q.hasWriteQuorum() && isDefault(q.R) {
		q.R = "1"
	}

	q.W = ""
	q.PW = ""
	q.DW = ""
	q.RW = ""
	return q
}

// withoutRead returns the quorums for a put that does not read its key, on which a node refuses the read quorums.
func (q Quorum) withoutRead() Quorum {
	q.R = ""
	q.PR = ""
	q.NotFoundOK = ""
	q.BasicQuorum = ""
	q.ReadRepair = ""
	return q
}

// hasLocalQuorum reports whether the request must stay in one zone.
func (q Quorum) hasLocalQuorum() bool { return q.R == LocalQuorum || q.W == LocalQuorum }

// asksForOneReplica reports whether the read before a delete may rely on a single replica.
func (q Quorum) asksForOneReplica() bool {
	r := q.R
	if q.R == "" && q.W == "" {
		r = q.RW
	}
	return r == "1" || r == "one" || isDefault(r) && q.Consistency == ConsistencyEventual
}

// hasWriteQuorum reports whether W, PW, DW or RW is set.
func (q Quorum) hasWriteQuorum() bool {
	for _, value := range []string{q.W, q.PW, q.DW, q.RW} {
		if !isDefault(value) {
			return true
		}
	}
	return false
}

// isDefault reports whether a field of a Quorum leaves the choice to the bucket.
func isDefault(value string) bool { return value == "" || value == "default" }

// formatMillis formats d as a number of milliseconds. It rounds up, because a timeout of 0 would
// expire immediately.
func formatMillis(d time.Duration) string {
	return strconv.FormatInt(int64((d+time.Millisecond-1)/time.Millisecond), 10)
}

// These values of R, W, DW and RW need a cluster with zones.
const (
	// LocalQuorum is a majority of the key's owners in the zone of the node that receives the request. A client that uses it
	// should have only the nodes of one zone.
	LocalQuorum = "local_quorum"
	// EachQuorum is a majority of the key's owners in every zone.
	EachQuorum = "each_quorum"
)
