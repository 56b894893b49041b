package objects

import (
	"encoding/hex"
	"errors"
	"net/http"
	"strconv"
	"strings"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// maxIdempotencyBytes limits the length of an Idempotency-Key.
const maxIdempotencyBytes = 255

// ParseIdempotencyKey sets q.IdempotencyKey from the header Idempotency-Key, if it is present.
func (q *Request) ParseIdempotencyKey() *web.Error {
	lines, ok := q.header["Idempotency-Key"]
	if !ok {
		return nil
	}
	if len(lines) != 1 || lines[0] == "" || len(lines[0]) > maxIdempotencyBytes {
		return web.BadRequest(web.BadHeader, "Idempotency-Key must be sent only once, and must be 1 to 255 bytes long")
	}
	if len(q.header["X-Cartwheel-Request-Id"]) > 0 {
		return web.BadRequest(web.BadHeader, "Idempotency-Key cannot be combined with X-Cartwheel-Request-Id; send only one of them")
	}
	q.IdempotencyKey = lines[0]
	return nil
}

// parseRequestID decodes the header X-Cartwheel-Request-Id, by which replicas recognize a retry.
// The id is zero if the header is absent.
func (q *Request) parseRequestID() *web.Error {
	text := web.HeaderValue(q.header, "X-Cartwheel-Request-Id")
	isEmptyByMistake := q.v1 && len(q.header["X-Cartwheel-Request-Id"]) > 0
	if text == "" && !isEmptyByMistake {
		return nil
	}
	if len(text) == 36 && text[8] == '-' && text[13] == '-' && text[18] == '-' && text[23] == '-' {
		text = strings.ReplaceAll(text, "-", "") // A UUID is the same id with and without its dashes.
	}
	if len(text) == hex.EncodedLen(len(q.RequestID)) {
		if _, err := hex.Decode(q.RequestID[:], []byte(text)); err == nil && q.RequestID != (vclock.RequestID{}) {
			return nil
		}
	}
	return web.BadRequest(web.BadHeader, "X-Cartwheel-Request-Id must be 32 hexadecimal digits, not all of them zero, or a UUID")
}

// parseAttempt returns the client's attempt number from the header X-Cartwheel-Attempt. It returns
// 0 if the header is missing or invalid, in which case the write may be a retry.
func parseAttempt(h http.Header) int {
	text := web.HeaderValue(h, "X-Cartwheel-Attempt")
	if text == "" { // This is the common case, in which Atoi would allocate an error.
		return 0
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0
	}
	return max(n, 0)
}

// parseExpiresHeader sets q.Expires from the header X-Cartwheel-Expires, if it is present.
func (q *Request) parseExpiresHeader() *web.Error {
	if len(q.header[web.ExpiresHeader]) == 0 {
		return nil
	}

	q.Expires = web.HeaderValue(q.header, web.ExpiresHeader)
	storesValue := q.Action == keyops.Put || q.Action == keyops.Update
	if q.Expires == "" && q.v1 && storesValue {
		return web.BadRequest(web.BadHeader, "the expiry time is empty or null, so nothing was written; "+
			"send a time, a duration such as +90s or the word never, or omit it")
	}

	// The clients send one of these headers with every write, also when they load an export or write back what they have read.
	q.MayHaveExpired = q.Attempt > 0 || web.HeaderValue(q.header, "X-Cartwheel-Request-Id") != ""
	return nil
}

func (q *Request) parseMetadata() (e *web.Error) {
	q.Meta, e = parseMetadata(q.header, q.group.cfg.MaxMetadataBytes)
	return e
}

// parseContext decodes the header X-Riak-Vclock, if it is present. A corrupt context or one of another key is an error:
// ignoring it would create siblings, and using it could overwrite unseen values. The context of a linearizable delete is
// left to VersionConditions.
func (q *Request) parseContext() *web.Error {
	text := web.HeaderValue(q.header, "X-Riak-Vclock")
	if text == "" && q.v1 && q.Kind == keyops.OrdinaryType && len(q.header["X-Riak-Vclock"]) > 0 {
		return web.BadRequest(web.BadContext, "the context is empty; send the context of a read, or omit it to replace the current values")
	}
	if text == "" || q.Action == keyops.Delete && q.Kind != keyops.OrdinaryType {
		return nil
	}
	switch clock, isShort, err := vclock.DecodeAnyContext(text, q.KeyHash); {
	case err == nil:
		q.Context, q.HasContext = clock, true
		q.IsContextShort = isShort
		return nil
	case isSessionToken(text, q.KeyHash):
		return tokenAsContextError("X-Riak-Vclock")
	case errors.Is(err, vclock.ErrContextForeign):
		return web.Errorf(http.StatusBadRequest, web.BadContext, "%s belongs to another key or another cluster; "+
			"read this key and use the %[1]s from that response\n", web.HeaderName("X-Riak-Vclock"))
	}
	return web.Errorf(http.StatusBadRequest, web.BadContext, "%s is corrupt; send the header exactly as a read returned it\n", web.HeaderName("X-Riak-Vclock"))
}

// isSessionToken reports whether text is a session token of any key, as opposed to a context or corrupt text.
func isSessionToken(text string, keyHash uint64) bool {
	if _, _, err := vclock.DecodeAnyContext(text, keyHash); err == nil || errors.Is(err, vclock.ErrContextForeign) {
		return false
	}
	_, err := vclock.DecodeSession(text, keyHash)
	return (err == nil || errors.Is(err, vclock.ErrSessionForeign)) && text != vclock.NewSession && !strings.Contains(text, ",")
}

// tokenAsContextError rejects a session token that was sent in place of the named context.
func tokenAsContextError(name string) *web.Error {
	return web.Errorf(http.StatusBadRequest, web.BadContext, "%s is a session token, which belongs in "+web.SessionHeader+
		"; read this key and use the context from that response\n", web.HeaderName(name))
}
