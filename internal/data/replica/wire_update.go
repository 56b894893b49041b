package replica

import (
	"encoding/binary"
	"fmt"
	"time"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/model/crdt"
	"cartwheel/quorum"
)

// A forwarded update is a forwarded put with a prefix. The value of that put is the operation in
// JSON, and the context of that put is the context of the update.
//
//	update    type precision attempt has-context forward    -> result (wire_result.go)

// readContextMark is the content type of that put if the update has HasReadContext. The PreviousRelease ignores the
// content type, and takes the context for the dots of a session.
const readContextMark = "read"

// encodeUpdate encodes a put that has an Update for the node that will coordinate it.
func encodeUpdate(p *quorum.PutRequest, asFallback bool) (payload []byte, tail [][]byte) {
	u := p.Update
	put := quorum.PutRequest{
		Key: p.Key, Context: u.Context, RequestID: p.RequestID, Deleted: u.IsDelete(), Value: u.Source(),
		Expiry: p.Expiry, ReturnBody: p.ReturnBody, Zone: p.Zone, IsRepeat: p.IsRepeat, Since: p.Since,
		WantedW: p.WantedW, Options: p.Options,
	}
	if u.HasReadContext {
		put.ContentType = readContextMark
	}
	b := binary.AppendUvarint([]byte{byte(u.Type()), byte(u.Precision)}, uint64(min(p.Attempt, maxInt)))
	payload, tail = encodeForward(&put, asFallback)
	return append(wire.AppendBool(b, u.HasContext), payload...), tail
}

// decodeUpdate is like decodeForward for a message of encodeUpdate.
func decodeUpdate(b []byte, budget time.Duration) (p quorum.PutRequest, asFallback bool, err error) {
	r := newDecoder(b)
	t, u := crdt.Type(r.Uint(127)), &crdt.Update{Precision: int(r.Uint(crdt.MaxPrecision))}
	attempt := int(r.Uint(maxInt))
	if u.HasContext = r.Bool(); !t.IsValid() || u.Precision != 0 && u.Precision < crdt.MinPrecision {
		r.Fail("unknown data type or precision")
	}
	if r.Err() != nil {
		return p, false, r.Err()
	}
	if p, asFallback, err = decodeForward(r.Rest(), budget); err != nil {
		return p, false, err
	}
	if p.Deleted {
		u.Operation = crdt.Delete(t)
	} else if u.Operation, _, err = crdt.ParseOperation(t, p.Value); err != nil {
		return p, false, fmt.Errorf("%w: %w", errMalformed, err)
	}
	u.Context, u.HasReadContext = p.Context, p.ContentType == readContextMark
	p.ContentType = ""
	p.Update, p.Attempt, p.Context, p.Deleted, p.Value = u, attempt, nil, false, nil
	return p, asFallback, nil
}
