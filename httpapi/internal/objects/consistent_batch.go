package objects

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"cartwheel/internal/data/register"
	"cartwheel/internal/server/web"
)

// This file runs the lines of a batch in a consistent type. Each line is linearizable by itself.

// conditionField is the field if_match or if_none_match of a line. Unlike other fields it rejects null, which a client
// produces from a missing version, and which would silently make the write unconditional.
type conditionField struct{ text *string }

func (f *conditionField) UnmarshalJSON(b []byte) error {
	if err := json.Unmarshal(b, &f.text); err != nil || f.text == nil {
		return errors.New("expected a string")
	}
	return nil
}

// checkLineConditions rejects the fields if_match and if_none_match in an ordinary bucket.
func (b *batch) checkLineConditions(l *batchLine) *web.Error {
	if b.template.kind != ordinaryType || len(l.header["If-Match"])+len(l.header["If-None-Match"]) == 0 {
		return nil
	}
	return web.BadRequest(web.BadBody, `the fields "if_match" and "if_none_match" require a consistent bucket type, such as /types/consistent`)
}

// consistentCallOf validates a line in a consistent type, and returns its call.
func (b *batch) consistentCallOf(o *objectRequest, l *batchLine) (*consistentCall, *web.Error) {
	switch l.op {
	case batchGet:
		return newConsistentRead(*o), nil
	case batchDelete:
		return b.group.newConsistentWrite(*o, l.header, b.attempt, nil)
	case batchPut:
		meta, e := parseMetadata(l.header, b.group.cfg.MaxMetadataBytes)
		if e != nil {
			return nil, e
		}
		return b.group.newConsistentWrite(*o, l.header, b.attempt, &register.Value{ContentType: l.contentType, Meta: meta, Body: l.value})
	}
	return nil, noDataTypeError(o.key.Type)
}

// doConsistent runs any line in a consistent type.
func (b *batch) doConsistent(ctx context.Context, o *objectRequest, l *batchLine) Result {
	call, e := b.consistentCallOf(o, l)
	if e != nil {
		return b.rejectLine(o.key.Key, e)
	}
	reply := b.group.runConsistent(ctx, call, time.Until(b.deadline))
	result := Result{Key: o.key.Key, Status: http.StatusNoContent, Context: reply.context}
	switch {
	case reply.err != nil:
		result = b.rejectLine(o.key.Key, reply.err)
	case l.op == batchGet || reply.missing:
		if result = b.valueResult(o, &reply.view); result.Status == http.StatusServiceUnavailable {
			return result
		}
	case l.op == batchPut && o.params.returnBody:
		// Without memory for the value the result stays 204, because a 503 would hide that the write has been applied.
		if withValue := b.valueResult(o, &reply.view); withValue.Status == http.StatusOK {
			result = withValue
		}
	}
	result.Version, result.Outcome = reply.version, reply.outcome
	result.setReceipt(reply.receipt, reply.notes)
	return result
}

// createTypeForWrites creates the built-in consistent type if a valid line needs it. If the creation fails, the whole
// batch fails before any line has run.
func (b *batch) createTypeForWrites(c *web.Context, r *http.Request) *web.Error {
	defer clear(b.written) // The lines are parsed again when they run.
	for i := range b.lines {
		line, e := b.parseLine(i)
		if e != nil {
			continue
		}
		o := b.requestOf(&line)
		if call, e := b.consistentCallOf(&o, &line); e == nil && call.needsTypeCreated() {
			return b.group.createConsistentType(c, r, &b.template)
		}
	}
	return nil
}
