package feed

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/props"
	"cartwheel/vclock"
)

// The messages consist of the fields of package wire, in the order of their structs. A change needs a new cluster.Kind.

var errMalformed = errors.New("feed: malformed message")

const (
	maxPollBytes       = 96 << 10 // limits the entries of one response, counted with entryOverheadBytes
	entryOverheadBytes = 64       // the memory of an entry without its key
	maxReplicaBytes    = 1 << 20  // limits the objects of one response, which has at least one
)

var (
	pollEndpoint = rpc.Endpoint[pollRequest, pollResponse]{
		Kind: cluster.KindChanges, Data: rpc.NoObjects, MaxServeTime: 2 * pollWait, LongPoll: true,
		Request:  rpc.Binary(errMalformed, pollRequest.append, readPollRequest),
		Response: rpc.Binary(errMalformed, pollResponse.append, readPollResponse),
	}
	replicaEndpoint = rpc.Endpoint[replicaRequest, []replicaState]{
		Kind: cluster.KindChangedState, Data: rpc.ServesObjects, MaxServeTime: 2 * readTimeout,
		Request:  rpc.Binary(errMalformed, replicaRequest.append, readReplicaRequest),
		Response: rpc.Binary(errMalformed, appendReplicaStates, readReplicaStates),
	}
)

func appendScope(b []byte, s props.Scope) []byte {
	return wire.AppendBytes(wire.AppendBytes(b, s.Type), s.Bucket)
}

func readScope(r *wire.Reader) props.Scope { return props.Scope{Type: r.Text(), Bucket: r.Text()} }

// pollRequest asks a member for the entries of a bucket that follow a position in its log.
type pollRequest struct {
	scope      props.Scope
	log        logID  // 0 accepts any log
	after      uint64 // the position
	fromEnd    bool   // there is no position, so the reader starts at the end
	withRepair bool   // the response must describe the state of repair
	maxBytes   int    // 0 asks for no entries
	wait       time.Duration
}

func (p pollRequest) append(b []byte) []byte {
	b = wire.AppendUint(binary.BigEndian.AppendUint32(appendScope(b, p.scope), uint32(p.log)), p.after)
	b = wire.AppendBool(wire.AppendBool(b, p.fromEnd), p.withRepair)
	return wire.AppendUint(wire.AppendUint(b, p.maxBytes), int(p.wait.Milliseconds()))
}

func readPollRequest(r *wire.Reader) pollRequest {
	return pollRequest{
		readScope(r), logID(r.Uint32()), r.Uint(math.MaxInt64), r.Bool(), r.Bool(),
		int(r.Uint(maxPollBytes)), time.Duration(r.Uint(uint64(pollWait.Milliseconds()))) * time.Millisecond,
	}
}

type pollResponse struct {
	log logID
	// The entries are all those of the bucket after start and up to through. skipped says that start is not the request's
	// position, or that entries after that position may be missing.
	start, through uint64
	skipped        bool
	end            uint64 // the end of the log
	closed         bool   // the member has left, so nothing after end matters
	refilling      bool   // the member is getting lost writes back, and does not log them
	ringVersion    uint64

	// The times are on the member's clock, in microseconds. comparedSince is set only for withRepair. On members of older
	// releases, that applies to all three fields.
	recovering         bool
	now, comparedSince uint64

	entries []entry
}

func (p pollResponse) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(binary.BigEndian.AppendUint32(b, uint32(p.log)), p.start), p.through)
	b = wire.AppendBool(wire.AppendBool(wire.AppendUint(wire.AppendBool(b, p.skipped), p.end), p.closed), p.refilling)
	b = wire.AppendUint(wire.AppendUint(wire.AppendBool(wire.AppendUint(b, p.ringVersion), p.recovering), p.now), p.comparedSince)
	b = wire.AppendUint(b, len(p.entries))
	for _, e := range p.entries {
		b = wire.AppendBytes(binary.BigEndian.AppendUint64(wire.AppendUint(b, e.sequence), e.version), e.key)
	}
	return b
}

func readPollResponse(r *wire.Reader) pollResponse {
	number := func() uint64 { return r.Uint(math.MaxInt64) }
	p := pollResponse{
		logID(r.Uint32()), number(), number(), r.Bool(), number(), r.Bool(), r.Bool(), r.Uint(math.MaxUint64),
		r.Bool(), number(), number(), make([]entry, r.Count(10)),
	}
	for i := range p.entries {
		p.entries[i] = entry{sequence: number(), version: r.Uint64(), key: r.Text()}
	}
	return p
}

// validate returns an error unless p is a possible response to req.
func (p *pollResponse) validate(req *pollRequest) error {
	ok := p.log != 0 && p.start <= p.through && p.through <= p.end &&
		(p.skipped || p.start == req.after && !req.fromEnd && (req.log == 0 || req.log == p.log))
	last := p.start
	for _, e := range p.entries {
		ok, last = ok && last < e.sequence && e.sequence <= p.through, e.sequence
	}
	if !ok {
		return fmt.Errorf("%w: the entries do not fit the position", errMalformed)
	}
	return nil
}

// replicaRequest asks a member about its replicas of keys that it has logged.
type replicaRequest struct {
	scope    props.Scope
	maxBytes int
	keys     []replicaQuestion
}

type replicaQuestion struct {
	key          string
	logged, read uint64 // the version of the member's last entry, and the version that the reader has read
}

func (q replicaRequest) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(appendScope(b, q.scope), q.maxBytes), len(q.keys))
	for _, k := range q.keys {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(wire.AppendBytes(b, k.key), k.logged), k.read)
	}
	return b
}

func readReplicaRequest(r *wire.Reader) replicaRequest {
	q := replicaRequest{readScope(r), int(r.Uint(maxReplicaBytes)), make([]replicaQuestion, r.Uint(maxGroupKeys))}
	for i := range q.keys {
		q.keys[i] = replicaQuestion{r.Text(), r.Uint64(), r.Uint64()}
	}
	return q
}

// replicaStatus says what a reader must do so that its event includes a member's entry.
type replicaStatus uint8

const (
	replicaIncluded  replicaStatus = iota // nothing
	replicaDiffers                        // merge the member's object
	replicaReadAgain                      // read the key again, because the owners now have whatever the member had
	replicaUndecided                      // ask again later, because the member's proposal may or may not be chosen
)

type replicaState struct {
	status replicaStatus
	object vclock.Object // for replicaDiffers
}

func appendReplicaStates(states []replicaState, b []byte) []byte {
	b = wire.AppendUint(b, len(states))
	for _, s := range states {
		b = cluster.AppendOptionalObject(append(b, byte(s.status)), s.object)
	}
	return b
}

func readReplicaStates(r *wire.Reader) []replicaState {
	states := make([]replicaState, r.Uint(maxGroupKeys))
	for i := range states {
		states[i] = replicaState{replicaStatus(r.Uint(uint64(replicaUndecided))), cluster.ReadOptionalObject(r)}
	}
	return states
}
