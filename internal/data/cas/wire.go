package cas

import (
	"encoding/binary"
	"errors"
	"math"
	"time"

	"cartwheel/internal/base/pinned"
	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
	"cartwheel/internal/model/register"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// Integers are unsigned varints, and strings start with their length. A peek, a prepare and an accept share their formats.
//
//	vote request   partition name round known object
//	vote reply     0 granted ballot promised promise object  |  1 text
//	submit         name timeout kind id[16] stamp since may-be-repeated count (negated count version*)* value
//	submit reply   0 outcome version condition rounds receipt min-stamp? has-value value?  |  1 may-be-applied count text*
//	value          content-type expiry time count (name value)* body
//
// A submit reply has min-stamp only if its outcome is Forgotten.

var errMalformed = errors.New("cas: malformed message")

// withholdLargeState asks an owner to reply to a peek without a state above valuesize.MaxOrdinary.
const withholdLargeState = 1

// voteRequest is a peek, a prepare or an accept.
type voteRequest struct {
	key    storage.Key
	round  uint64          // for a prepare; in a peek, 0 or withholdLargeState
	known  register.Ballot // the reply includes the owner's state only if its ballot is higher
	object vclock.Object   // for an accept
}

func (v *voteRequest) encode() []byte {
	b := wire.AppendUint(make([]byte, 0, 32+len(v.key.Name)+v.object.Size()), v.key.Partition)
	return v.object.Append(wire.AppendUint(wire.AppendUint(wire.AppendBytes(b, v.key.Name), v.round), v.known))
}

func decodeVoteRequest(b []byte) (v voteRequest, err error) {
	r := wire.Read(b, errMalformed)
	v.key = storage.Key{Partition: uint16(r.Uint(math.MaxUint16)), Name: r.Text()}
	v.round, v.known = r.Uint(register.MaxRound), register.Ballot(r.Uint(math.MaxUint64))
	v.object = cluster.ReadObject(&r, r.Rest())
	return v, r.End()
}

func encodeVoteReply(v storage.VoteResult, err error) []byte {
	if err != nil {
		return wire.AppendBytes([]byte{1}, pinned.Reveal(err.Error()))
	}
	b := wire.AppendBool(append(make([]byte, 0, 32+v.Object.Size()), 0), v.Granted)
	return v.Object.Append(wire.AppendUint(wire.AppendUint(wire.AppendUint(b, v.Ballot), v.Promised), v.Promise))
}

// decodeVoteReply returns the owner's result or error. A malformed reply is an error too.
func decodeVoteReply(b []byte) (v storage.VoteResult, err error) {
	r := wire.Read(b, errMalformed)
	if failed := r.Bool(); failed {
		return v, errors.New(r.Text())
	}
	v.Granted, v.Ballot = r.Bool(), register.Ballot(r.Uint(math.MaxInt64))
	v.Promised, v.Promise = r.Uint(register.MaxRound), r.Uint(register.MaxRound)
	v.Object = cluster.ReadObject(&r, r.Rest())
	return v, r.End()
}

func encodeSubmit(name string, q *register.Request, timeout time.Duration) []byte {
	b := wire.AppendBytes(make([]byte, 0, 128+len(name)+len(q.Value.Body)), name)
	b = append(append(binary.AppendUvarint(b, uint64(max(timeout, 0))), byte(q.Kind)), q.ID[:]...)
	b = wire.AppendBool(binary.AppendUvarint(binary.AppendUvarint(b, uint64(q.Stamp)), uint64(q.Since)), q.MayBeRepeated)
	b = wire.AppendUint(b, len(q.Conditions))
	for _, c := range q.Conditions {
		b = wire.AppendUint(wire.AppendBool(b, c.Negated), len(c.Versions))
		for _, version := range c.Versions {
			b = wire.AppendUint(b, version)
		}
	}
	return appendValue(b, &q.Value)
}

func decodeSubmit(b []byte) (key ring.Key, q register.Request, timeout time.Duration, err error) {
	r := wire.Read(b, errMalformed)
	if key, err = ring.ParseName(r.Text()); err != nil {
		r.Fail("%v", err)
	}
	timeout, q.Kind = time.Duration(r.Uint(math.MaxInt64)), register.Kind(r.Uint(uint64(register.Delete)))
	copy(q.ID[:], r.Take(len(q.ID)))
	q.Stamp, q.Since, q.MayBeRepeated = int64(r.Uint(math.MaxInt64)), int64(r.Uint(math.MaxInt64)), r.Bool()
	for range r.Uint(register.MaxConditions) {
		c := register.Condition{Negated: r.Bool()}
		for range r.Count(1) {
			c.Versions = append(c.Versions, r.Uint(math.MaxUint64))
		}
		q.Conditions = append(q.Conditions, c)
	}
	q.Value = readValue(&r)
	return key, q, timeout, r.End()
}

func appendValue(b []byte, v *register.Value) []byte {
	b = wire.AppendUint(binary.AppendUvarint(wire.AppendBytes(b, v.ContentType), uint64(v.Expiry)), v.Time)
	b = wire.AppendUint(b, len(v.Meta))
	for _, p := range v.Meta {
		b = wire.AppendBytes(wire.AppendBytes(b, p.Name), p.Value)
	}
	return wire.AppendBytes(b, v.Body)
}

func readValue(r *wire.Reader) register.Value {
	v := register.Value{ContentType: r.Text(), Expiry: int64(r.Uint(math.MaxInt64)), Time: vclock.Time(r.Uint(math.MaxUint64))}
	for range r.Count(2) {
		v.Meta = append(v.Meta, vclock.Pair{Name: r.Text(), Value: r.Text()})
	}
	v.Body = r.Bytes()
	return v
}

// maxCauses limits the errors in a reply. It is enough for all owners at any usual n_val.
const maxCauses = 8

func encodeSubmitReply(p Response, failure *UnavailableError) []byte {
	if failure != nil {
		causes := failure.Causes[:min(len(failure.Causes), maxCauses)]
		b := wire.AppendUint(wire.AppendBool([]byte{1}, failure.MayBeApplied), len(causes))
		for _, cause := range causes {
			b = wire.AppendBytes(b, cause.Error())
		}
		return b
	}
	b := wire.AppendUint(append(make([]byte, 0, 32), 0, byte(p.Outcome)), p.Version)
	for _, n := range [...]int{p.Condition, p.Rounds, p.Receipt.Replicas, p.Receipt.Durable, p.Receipt.N} {
		b = wire.AppendUint(b, n)
	}
	if b = wire.AppendUint(b, p.Receipt.Ring); p.Outcome == register.Forgotten {
		b = binary.AppendUvarint(b, uint64(p.MinStamp))
	}
	if b = wire.AppendBool(b, p.Value != nil); p.Value != nil {
		b = appendValue(b, p.Value)
	}
	return b
}

// decodeSubmitReply returns the proposer's response or failure. If the reply is malformed, the outcome is unknown.
func decodeSubmitReply(b []byte) (p Response, failure *UnavailableError) {
	r := wire.Read(b, errMalformed)
	readInt := func() int { return int(r.Uint(math.MaxInt32)) }
	if failed := r.Bool(); failed {
		failure = &UnavailableError{MayBeApplied: r.Bool()}
		for range r.Uint(maxCauses) {
			failure.Causes = append(failure.Causes, errors.New(r.Text()))
		}
	} else {
		p.Outcome, p.Version = register.Outcome(r.Uint(uint64(register.Reused))), r.Uint(math.MaxUint64)
		p.Condition, p.Rounds = int(r.Uint(register.MaxConditions-1)), readInt()
		p.Receipt = quorum.Receipt{Replicas: readInt(), Durable: readInt(), N: readInt(), Ring: r.Uint(math.MaxUint64)}
		if p.Outcome == register.Forgotten {
			p.MinStamp = int64(r.Uint(math.MaxInt64))
		}
		if p.Receipt.Primaries = p.Receipt.Replicas; r.Bool() {
			p.Value = new(readValue(&r))
		}
	}
	if err := r.End(); err != nil {
		return Response{}, &UnavailableError{MayBeApplied: true, Causes: []error{err}}
	}
	return p, failure
}
