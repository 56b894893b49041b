package replica

import (
	"encoding/binary"
	"errors"
	"fmt"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// The first byte of the answer to a forwarded put says how the put ended. It decides what follows:
//
//	resultOK            receipt, object
//	resultUnsatisfied   level, got, want, written, receipt, causes
//	resultLevel         level, value, n
//	resultRefused       reason, text
//	others              nothing
const (
	resultOK = iota
	resultUnsatisfied
	resultTimeout
	resultNotReady
	resultOverloaded
	resultClosed
	resultLevel
	resultRefused
)

// plainErrors are the errors that consist of their code alone.
var plainErrors = map[byte]error{
	resultTimeout:    quorum.ErrTimeout,
	resultNotReady:   quorum.ErrNotReady,
	resultOverloaded: quorum.ErrOverloaded,
	resultClosed:     quorum.ErrClosed,
}

func encodeResult(res quorum.PutResult, err error, body bool) []byte {
	if err == nil {
		b := appendReceipt([]byte{resultOK}, res.Receipt)
		if !body {
			// The client has not asked for the object, so it does not travel back.
			res.Object = vclock.Object{}
		}
		return res.Object.Append(b)
	}
	// This case comes first: its causes are errors of the other kinds, which errors.Is would find.
	if e, ok := errors.AsType[*quorum.UnsatisfiedError](err); ok {
		b := wire.AppendBytes([]byte{resultUnsatisfied}, e.Level)
		b = binary.AppendUvarint(b, uint64(e.Got))
		b = binary.AppendUvarint(b, uint64(e.Want))
		b = appendReceipt(wire.AppendBool(b, e.Written), e.Receipt)
		causes := e.Causes[:min(len(e.Causes), maxCauses)]
		b = binary.AppendUvarint(b, uint64(len(causes)))
		for _, cause := range causes {
			b = appendRefusal(b, cause)
		}
		return b
	}
	if e, ok := errors.AsType[*quorum.LevelError](err); ok && e.Value >= 0 {
		b := wire.AppendBytes([]byte{resultLevel}, e.Level)
		b = binary.AppendUvarint(b, uint64(e.Value))
		return binary.AppendUvarint(b, uint64(e.N))
	}
	for code, plain := range plainErrors {
		if errors.Is(err, plain) {
			return []byte{code}
		}
	}
	return appendRefusal([]byte{resultRefused}, err)
}

// maxCauses bounds the replicas' reasons that are sent with an UnsatisfiedError. It is enough for
// the owners at any usual N.
const maxCauses = 8

// appendRefusal appends any error as a refusal.
func appendRefusal(b []byte, err error) []byte {
	return wire.AppendBytes(append(b, byte(reasonOf(err))), err.Error())
}

func (r *reader) refusal() *quorum.RefusedError {
	return &quorum.RefusedError{Reason: quorum.Reason(r.Uint(uint64(lastReason))), Text: r.Text()}
}

// reasonOf returns the reason of an error that is a refusal, Failed for any other.
func reasonOf(err error) quorum.Reason {
	if e, ok := errors.AsType[*quorum.RefusedError](err); ok {
		return e.Reason
	}
	return quorum.Failed
}

// decodeResult returns the result or the error of the coordinator that ran a forwarded put.
// malformed is set if b has neither.
func decodeResult(b []byte) (res quorum.PutResult, err, malformed error) {
	if len(b) == 0 {
		return res, nil, fmt.Errorf("%w: empty result", errMalformed)
	}
	r := read(b[1:])
	switch code := b[0]; code {
	case resultOK:
		res.Receipt = r.receipt()
		res.Object = cluster.ReadObject(&r.Reader, r.Rest())
	case resultUnsatisfied:
		e := &quorum.UnsatisfiedError{
			Level: r.Text(), Got: int(r.Uint(maxInt)), Want: int(r.Uint(maxInt)),
			Written: r.Bool(), Receipt: r.receipt(),
		}
		for range r.Uint(maxCauses) {
			e.Causes = append(e.Causes, r.refusal())
		}
		err = e
	case resultLevel:
		err = &quorum.LevelError{Level: r.Text(), Value: int(r.Uint(maxInt)), N: int(r.Uint(maxInt))}
	case resultRefused:
		err = r.refusal()
	default:
		if err = plainErrors[code]; err == nil {
			r.Fail("unknown result")
		}
	}
	return res, err, r.End()
}

func appendReceipt(b []byte, c quorum.Receipt) []byte {
	for _, n := range [...]int{c.Replicas, c.Primaries, c.Fallbacks, c.Durable, c.N} {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return wire.AppendBool(binary.AppendUvarint(b, c.Ring), c.Lossy)
}

func (r *reader) receipt() quorum.Receipt {
	n := func() int { return int(r.Uint(maxInt)) }
	return quorum.Receipt{
		Replicas: n(), Primaries: n(), Fallbacks: n(), Durable: n(), N: n(),
		Ring: r.Uint(1<<64 - 1), Lossy: r.Bool(),
	}
}
