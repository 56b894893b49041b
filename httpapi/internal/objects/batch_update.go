package objects

import (
	"context"
	"fmt"
	"net/http"

	"cartwheel/internal/data/crdt"
	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// doUpdate runs an update line. In a bucket of the default type, the line increments a counter of Riak 1.4.
func (b *batch) doUpdate(ctx context.Context, o *objectRequest, l *batchLine) Result {
	t := o.dataType
	switch {
	case t != crdt.None:
	case o.key.Type != ring.DefaultType:
		return b.rejectLine(o.key.Key, noDataTypeError(o.key.Type))
	default:
		if e := checkCounterBucket(b.putOptions); e != nil {
			return b.rejectLine(o.key.Key, e)
		}
		t = crdt.Counter
	}
	if n := operationReservation(l.value); n > 0 {
		if !b.group.router.BodyBudget.Take(n) {
			return b.rejectLine(o.key.Key, web.OutOfBodyMemory())
		}
		defer b.group.router.BodyBudget.Give(n)
	}
	put, e := b.updateRequest(t, o, l)
	if e != nil {
		return b.rejectLine(o.key.Key, e)
	}
	done, err := b.group.write(ctx, o, put)
	if err != nil {
		return b.coordinatorErrorResult(o, web.OpUpdate, b.group.withWriteHint(err, web.OpUpdate, o, put.Options), done.Receipt, put.Timeout > 0)
	}
	result := Result{Key: o.key.Key, Status: http.StatusNoContent}
	result.setReceipt(done.Receipt, b.notes)
	if value := done.valueAfterUpdate(&put); value.Type != crdt.None {
		v := newView(o.key, done.Object, false, o.bind, done.Receipt)
		v.showJoined(value)
		v.typed = value
		if result = b.valueResult(o, &v); result.Status == http.StatusServiceUnavailable {
			result.Error += "\n" + writeWasStored
			return result
		}
	}
	result.Warning = done.warningText()
	result.Receipt += updateExpiresNote(&put, done.Object)
	return result
}

// updateRequest parses an update line as an operation on a value of type t, and returns the coordinator's request.
func (b *batch) updateRequest(t crdt.Type, o *objectRequest, l *batchLine) (quorum.PutRequest, *web.Error) {
	update, e := parseUpdate(t, l.value, l.header, o.bind)
	if e != nil {
		return quorum.PutRequest{}, e
	}
	put, e := newUpdateRequest(o, update, l.header, b.withRemainingTimeout(b.putOptions))
	put.Attempt = b.attempt
	return put, e
}

// createTypeForUpdates creates the batch's built-in bucket type if the batch has a valid update line. Otherwise the
// whole batch fails, with the error of its first update line, or with unknownType if it has none.
func (b *batch) createTypeForUpdates(c *web.Context, r *http.Request, unknownType *web.Error) *web.Error {
	t, _ := props.BuiltInDataType(b.template.key.Type)
	failure := unknownType
	for i := range b.lines {
		line, e := b.parseLine(i)
		clear(b.written) // The lines are parsed again when they run.
		if line.op != batchUpdate {
			continue
		}
		if e == nil {
			o := b.requestOf(&line)
			_, e = b.updateRequest(t, &o, &line)
		}
		if e == nil {
			return b.group.createBuiltInType(c, r, b.template.key, b.putOptions)
		}
		if failure == unknownType {
			failure = web.NewError(e.Status, e.Reason, fmt.Sprintf("the built-in bucket type %s does not exist yet, and no update "+
				"in the batch can create it; line %d: %s", b.template.key.Type, i+1, e.Text))
		}
	}
	return failure
}
