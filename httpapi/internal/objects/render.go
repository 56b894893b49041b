package objects

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"cartwheel/internal/data/register"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// Renderer shows the stored objects of one bucket as a batch's get would show them, but without receipts. It applies the
// properties that the bucket had when the Renderer was made. It is not safe for concurrent use.
type Renderer struct {
	group    *Group
	template objectRequest // the request that each object copies and adds its key to
	options  quorum.Options
	realm    string
	line     bytes.Buffer
	encoder  *json.Encoder // writes to line

	recentValueBytes int64 // the size of the values that ReadEach has read recently, which is at least 1
}

// RendererParams lists the query parameters that NewRenderer reads.
var RendererParams = []string{"resolve", "include_sketch"}

// NewRenderer returns a Renderer for a bucket, given the raw query of the request. It fails with 400 if one of
// RendererParams is invalid, and with 503 if the node has no ring.
func (g *Group) NewRenderer(typ, bucket, query string) (*Renderer, *web.Error) {
	r := &Renderer{group: g, template: objectRequest{key: ring.Key{Type: typ, Bucket: bucket}}, recentValueBytes: readWindowBytes / 4}
	o := &r.template
	var values [2]web.Optional[string]
	if !web.QueryValues(query, RendererParams, values[:]) {
		return nil, web.BadRequest(web.BadParameter, web.MalformedQuery)
	}
	if values[0].Set {
		if problem := setResolve(&o.params.resolve, RendererParams[0], values[0].Value); problem != "" {
			return nil, web.BadRequest(web.BadParameter, problem)
		}
	}
	o.params.includeSketch = web.IsTrue(values[1].Value)
	g.bindContexts(o, o.key.Name())
	if o.kind = g.kindOfType(o.key); o.kind == reservedType {
		return nil, typeBeingCreatedError(typ)
	}
	r.options, r.realm, r.encoder = g.quorumOptions(o), g.cfg.Node.Ring().Realm(), json.NewEncoder(&r.line)
	r.encoder.SetEscapeHTML(false)
	return r, nil
}

// requestOf returns the request for a key of the bucket.
func (r *Renderer) requestOf(key string) objectRequest {
	o := r.template
	o.key.Key = key
	o.bind.keyHash = ring.Hash(r.realm, o.key.Name())
	return o
}

// Render returns the result for a stored object: status 200 with a value, 300 with siblings, or 404 if the object is
// missing, deleted or expired. Unless withValues is true, the result has everything except the values themselves. The
// result shares memory with the object. The only error is an object in a consistent type that is not a register.
func (r *Renderer) Render(key string, object vclock.Object, withValues bool) (Result, error) {
	o := r.requestOf(key)
	var v view
	if o.kind == ordinaryType {
		v = o.view(object, r.options.Lossy, quorum.Receipt{})
		if withValues {
			v.encodeTyped(true, o.params.includeSketch)
		}
		v.mergeSiblings(o.resolve)
	} else {
		state, err := register.ValueOf(object)
		if err != nil {
			return Result{}, fmt.Errorf("the key %.64q cannot be read: %w", key, err)
		}
		if state.Value != nil && state.Value.HasExpired(time.Now()) {
			state.Value = nil
		}
		if v.key = o.key; state.Value != nil {
			v.version = strconv.FormatUint(state.Version, 10)
		}
		v.showVersion(o.bind, state.CurrentVersion(), state.Value)
	}
	result := resultFromView(&v, "")
	if !withValues {
		result.Value, result.Base64, result.streamed = nil, nil, nil
		for i := range result.Siblings {
			result.Siblings[i].Value, result.Siblings[i].Base64 = nil, nil
		}
	}
	return result, nil
}

// Exists reports whether the result of a read has a value or siblings.
func (b *Result) Exists() bool {
	return b.Status == http.StatusOK || b.Status == http.StatusMultipleChoices
}

// IsEncodedInPieces reports whether [Renderer.AppendMembers] appends the result's values in pieces.
func (b *Result) IsEncodedInPieces() bool { return b.streamed != nil }

// AppendMembers appends the members of the result's JSON object to dst, without the braces, so that the caller can add
// members of its own.
//
// Escaping can make a value six times as long. A large value is therefore appended in pieces, and spill is called with
// the buffer after each piece. spill may send the buffer, and returns the buffer to which the next piece is appended. If
// spill is nil, the whole result is appended.
func (r *Renderer) AppendMembers(dst []byte, b *Result, spill func([]byte) []byte) []byte {
	if b.streamed != nil {
		w := &spillWriter{dst, spill}
		out := bufio.NewWriterSize(w, streamPieceBytes)
		b.writeStreamedMembers(out)
		_ = out.Flush() // A spillWriter never fails.
		return w.buffer
	}
	r.line.Reset()
	if err := r.encoder.Encode(b); err != nil {
		panic("httpapi: encode a result: " + err.Error())
	}
	dst = append(dst, r.line.Bytes()[len("{"):r.line.Len()-len("}\n")]...)
	if b.typedJSON != nil {
		dst = append(append(dst, ','), b.typedJSON...)
	}
	return dst
}

// spillWriter appends to a buffer, and offers the buffer to spill after each write.
type spillWriter struct {
	buffer []byte
	spill  func([]byte) []byte // may be nil
}

func (w *spillWriter) Write(p []byte) (int, error) {
	if w.buffer = append(w.buffer, p...); w.spill != nil {
		w.buffer = w.spill(w.buffer)
	}
	return len(p), nil
}
