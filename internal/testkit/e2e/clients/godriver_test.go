package clients

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
)

// goDriver executes requests with the Go client.
type goDriver struct {
	t         *testing.T
	ctx       context.Context
	client    *client.Client
	nextEvent func() (client.Event, error, bool)
	lease     *client.Lease
	changes   int // the calls of the latest update's function
}

func (g *goDriver) send(req request) reply {
	ctx := g.ctx
	if req.DeadlineMillis > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, millis(req.DeadlineMillis))
		defer cancel()
	}

	g.changes = 0
	r, err := g.execute(ctx, req)
	if partial, ok := errors.AsType[*client.PartialError](err); ok {
		r.Error = "partial"
		r.Message = err.Error()
		for _, gap := range partial.Gaps {
			r.Gaps = append(r.Gaps, gap.Partition)
		}
	} else if err != nil {
		r = errorReply(req, err)
	}
	r.Changes = g.changes
	return r
}

func (g *goDriver) execute(ctx context.Context, req request) (r reply, err error) {
	bucket := client.Bucket{Type: req.Type, Name: req.Bucket}
	key := bucket.Key(req.Key)
	read := client.GetOptions{Quorum: req.quorum(), Resolve: req.Resolve}
	apply := client.ApplyOptions{RequestID: req.RequestID, TTL: req.ttl()}

	switch req.Op {
	case "connect":
		cfg := client.Config{Endpoints: []string{req.Endpoint}, Token: req.Token, AllowInsecureToken: req.AllowInsecure}
		c, err := client.New(cfg)
		if err != nil {
			return reply{Error: "argument", Message: err.Error()}, nil
		}
		g.t.Cleanup(c.Close)
		g.client = c

	case "get":
		value, err := g.client.GetValue(ctx, key, read)
		if errors.Is(err, client.ErrNotFound) {
			return r, nil
		}
		return reply{Values: []string{string(value.Body)}}, err
	case "fetch":
		return readReply(g.client.Get(ctx, key, read))
	case "put", "put_user":
		opts := client.PutOptions{Quorum: req.quorum(), Conditions: req.conditions(), RequestID: req.RequestID}
		opts.Context, opts.AddSibling = req.context(), req.addsSibling()
		_, err = g.client.Put(ctx, key, req.value(), opts)
	case "delete":
		opts := client.DeleteOptions{Quorum: req.quorum(), Conditions: req.conditions(), Context: req.context(), RequestID: req.RequestID}
		if _, err = g.client.Delete(ctx, key, opts); errors.Is(err, client.ErrNotFound) {
			return r, nil
		}
		r.Found = true
	case "update":
		return g.update(ctx, key, req)
	case "batch":
		return g.runBatch(ctx, bucket, req)
	case "get_user":
		return g.getUser(ctx, key)

	case "counter":
		value, err := g.client.GetTyped(ctx, key, client.TypedGetOptions{})
		if errors.Is(err, client.ErrNotFound) {
			return reply{Count: new(int64(0))}, nil
		}
		return totalReply(value, err)
	case "increment":
		apply.ReturnValue = true
		return totalReply(g.client.Increment(ctx, key, 1, apply))
	case "add":
		_, err = g.client.Apply(ctx, key, client.SetOp{Add: []string{req.Value}}, apply)
	case "remove":
		_, err = g.client.Apply(ctx, key, client.SetOp{Remove: []string{req.Value}}, apply)
	case "set_register":
		_, err = g.client.Apply(ctx, key, client.RawOp(fmt.Sprintf(`{"update":{"name_register":%q}}`, req.Value)), apply)

	case "buckets", "keys", "entries", "query", "query_keys":
		return g.list(ctx, bucket, req)
	case "count":
		count, err := g.client.Count(ctx, bucket, client.ListOptions{Prefix: req.Prefix, Partial: req.Partial})
		return reply{Count: &count}, err
	case "declare_index":
		if err = g.client.DeclareIndex(ctx, client.BucketScope(bucket), req.Index, req.Pointers...); err == nil {
			err = g.client.AwaitIndex(ctx, client.BucketScope(bucket), req.Index, nil)
		}
	case "drop_index":
		err = g.client.DropIndex(ctx, client.BucketScope(bucket), req.Index)
	case "properties":
		r.Properties, err = g.client.Properties(ctx, bucket)
	case "set_properties":
		err = g.client.SetProperties(ctx, bucket, req.Properties)

	case "watch":
		next, stop := iter.Pull2(g.client.Watch(g.ctx, bucket, client.WatchOptions{Since: req.Since, Values: true, Resolve: req.Resolve}))
		g.nextEvent = next
		g.t.Cleanup(stop)
	case "next":
		event, err, _ := g.nextEvent() // A feed ends only with an error.
		if event.Object != nil {
			r = entryReply(event.Object)
		}
		r.Key, r.Cursor, r.CaughtUp = event.Key.Key, event.Cursor, event.CaughtUp
		return r, err

	case "lock":
		lease, err := g.client.TryLock(ctx, key, req.ttl())
		if err != nil {
			return r, err
		}
		g.t.Cleanup(func() { _ = lease.Unlock(g.ctx) }) // This only stops the renewals, because the context is done.
		g.lease = lease
		r.Token = lease.Token()
	case "held":
		r.Held = g.lease.Err() == nil
	case "unlock":
		err = g.lease.Unlock(ctx)
	default:
		g.t.Errorf("unknown operation %q", req.Op)
	}
	return r, err
}

// update replaces the value with req.JSON, or else appends req.Value to a text or to a JSON array.
func (g *goDriver) update(ctx context.Context, key client.Key, req request) (reply, error) {
	change := func(old client.Value, exists bool) (client.Value, error) {
		g.changes++
		value := client.Value{Body: append(slices.Clone(old.Body), req.Value...), TTL: req.ttl()}
		switch {
		case req.JSON != nil:
			value.Body = req.JSON
		case !exists:
			value.ContentType = "text/plain"
		case old.ContentType == "application/json":
			value.Body = fmt.Appendf(nil, "%s,%q]", strings.TrimSuffix(string(old.Body), "]"), req.Value)
		}
		return value, nil
	}

	opts := client.UpdateOptions{Quorum: req.quorum(), Resolve: req.Resolve}
	if req.Merge {
		opts.Resolve = ""
		opts.Merge = func(siblings []client.Value) (client.Value, error) {
			texts := entryReply(&client.Object{Values: siblings}).Values
			slices.Sort(texts)
			return client.Value{Body: []byte(strings.Join(texts, "+"))}, nil
		}
	}
	return readReply(g.client.Update(ctx, key, change, opts))
}

func (g *goDriver) getUser(ctx context.Context, key client.Key) (reply, error) {
	value, err := g.client.GetValue(ctx, key, client.GetOptions{})
	if err != nil {
		return reply{}, err
	}

	var user struct {
		Name string
		Age  int
	}
	err = json.Unmarshal(value.Body, &user)
	return reply{Values: []string{fmt.Sprintf("%s is %d", user.Name, user.Age)}}, err
}

func (g *goDriver) runBatch(ctx context.Context, bucket client.Bucket, req request) (r reply, err error) {
	kinds := map[string]client.BatchKind{"fetch": client.BatchGet, "put": client.BatchPut, "delete": client.BatchDelete, "increment": client.BatchUpdate}
	var ops []client.BatchOp
	for _, line := range req.Batch {
		op := client.BatchOp{Kind: kinds[line.Op], Key: line.Key, Context: line.context(), RequestID: line.RequestID}
		op.IfAbsent, op.IfVersion = line.IfAbsent, line.IfVersion
		switch line.Op {
		case "put":
			op.Value = line.value()
		case "increment":
			op.Update, op.Value.TTL = client.RawOp("1"), line.ttl()
		}
		ops = append(ops, op)
	}

	opts := client.BatchOptions{Quorum: req.quorum(), AddSibling: slices.ContainsFunc(req.Batch, request.addsSibling)}
	results, err := g.client.BatchDo(ctx, bucket, ops, opts)
	if len(results) == 0 {
		return r, err
	}

	for i, result := range results {
		line, err := readReply(result.Object, result.Err)
		if err != nil {
			line = errorReply(req.Batch[i], err)
			line.RequestID = result.RequestID
		}
		r.Results = append(r.Results, line)
	}
	return r, nil
}

// list runs a list or a query.
func (g *goDriver) list(ctx context.Context, bucket client.Bucket, req request) (r reply, err error) {
	list := client.ListOptions{Prefix: req.Prefix, Start: req.Start, Limit: req.Limit, Continuation: req.Continuation, Resolve: req.Resolve}
	query := client.IndexQuery{
		Index: req.Index, From: req.Value, To: req.End, Values: req.Op == "query",
		Limit: req.Limit, Continuation: req.Continuation, AllowEmpty: req.AllowEmpty,
	}

	list.Partial = req.Partial
	query.Partial = req.Partial

	var names client.Page
	var hits client.HitPage
	switch {
	case req.Op == "buckets" && req.Page:
		names, err = g.client.BucketsPage(ctx, bucket.Type, list)
	case req.Op == "buckets":
		names.Names, err = collect(g.client.Buckets(ctx, bucket.Type, list))
	case req.Op == "keys" && req.Page:
		names, err = g.client.KeysPage(ctx, bucket, list)
	case req.Op == "keys":
		names.Names, err = collect(g.client.Keys(ctx, bucket, list))
	case req.Op == "entries" && req.Page:
		hits, err = g.client.ObjectsPage(ctx, bucket, list)
	case req.Op == "entries":
		hits.Hits, err = collect(g.client.Objects(ctx, bucket, list))
	case req.Page:
		hits, err = g.client.QueryPage(ctx, bucket, query)
	default:
		hits.Hits, err = collect(g.client.Query(ctx, bucket, query))
	}

	if gaps := append(names.Gaps, hits.Gaps...); len(gaps) > 0 {
		err = &client.PartialError{Gaps: gaps}
	}

	r.Keys = names.Names
	for _, hit := range hits.Hits {
		r.Keys = append(r.Keys, hit.Key.Key)
		if hit.Object != nil {
			r.Results = append(r.Results, entryReply(hit.Object))
		}
	}
	if continuation := cmp.Or(names.Continuation, hits.Continuation); continuation != "" {
		r.Continuation = &continuation
	}
	return r, err
}

func collect[T any](items iter.Seq2[T, error]) (all []T, err error) {
	for item, err := range items {
		if err != nil {
			return all, err
		}
		all = append(all, item)
	}
	return all, nil
}

func millis(n int) time.Duration { return time.Duration(n) * time.Millisecond }

func (r request) ttl() time.Duration {
	if r.TTLMillis == never {
		return client.Never
	}
	return millis(r.TTLMillis)
}

func (r request) quorum() client.Quorum {
	return client.Quorum{Consistency: r.Consistency, R: r.R, W: r.W}
}

func (r request) conditions() client.Conditions {
	return client.Conditions{IfAbsent: r.IfAbsent, IfVersion: r.IfVersion}
}

func (r request) context() string {
	if r.Context == nil {
		return ""
	}
	return *r.Context
}

func (r request) addsSibling() bool { return r.Context != nil && *r.Context == "" }

func (r request) value() client.Value {
	value := textValue(r.Value)
	if r.JSON != nil {
		value = client.Value{ContentType: "application/json", Body: r.JSON}
	}
	value.Meta, value.TTL = r.Meta, r.ttl()
	return value
}

func textValue(text string) client.Value {
	return client.Value{ContentType: "text/plain", Body: []byte(text)}
}

// readReply converts the result of a read, for which a missing key is no error.
func readReply(object *client.Object, err error) (reply, error) {
	if missing, isMissing := errors.AsType[*client.NotFoundError](err); isMissing {
		return reply{Context: &missing.Context}, nil
	}
	if err != nil {
		return reply{}, err
	}
	return entryReply(object), nil
}

func entryReply(object *client.Object) reply {
	r := reply{Context: &object.Context, Version: object.Version, RefreshAt: object.RefreshAt}
	for _, value := range object.Values {
		r.Values = append(r.Values, string(value.Body))
		r.Meta, r.Expires = value.Meta, value.Expires
	}
	return r
}

// totalReply converts a counter. The reply has no count if the node could not tell the total.
func totalReply(value *client.TypedValue, err error) (reply, error) {
	if err != nil || value.Type == "" {
		return reply{}, err
	}
	total, err := value.Counter()
	return reply{Count: &total}, err
}

func errorReply(req request, err error) reply {
	r := reply{Error: errorKind(req, err), Message: err.Error()}
	if unknown, ok := errors.AsType[*client.IndeterminateError](err); ok {
		r.RequestID = unknown.RequestID + unknown.IdempotencyKey // Only one of them is set.
	}
	if rejection, ok := errors.AsType[*client.StatusError](err); ok {
		r.Status = rejection.Status
	}
	return r
}

// errorKind returns the name that all drivers use for an error. A write is "unavailable" only if no attempt was applied.
func errorKind(req request, err error) string {
	isWrite := req.Op == "put" || req.Op == "increment"
	quorumErr, missedQuorum := errors.AsType[*client.QuorumError](err)
	switch {
	case errors.Is(err, client.ErrLeaseLost):
		return "lease_lost"
	case errors.Is(err, client.ErrLocked):
		return "locked"
	case errors.Is(err, client.ErrGone):
		return "gone"
	case errors.As(err, new(*client.SiblingsError)):
		return "siblings"
	case errors.As(err, new(*client.IndeterminateError)),
		isWrite && missedQuorum && !quorumErr.NotApplied && !errors.Is(err, client.ErrNotReady):
		return "unknown"
	case errors.Is(err, client.ErrPrecondition):
		return "condition"
	case errors.Is(err, client.ErrBadRequest), errors.Is(err, client.ErrWrongType), errors.Is(err, client.ErrUndeclaredIndex),
		errors.Is(err, client.ErrNotFound):
		return "rejected"
	case missedQuorum, errors.Is(err, client.ErrUnreachable), errors.Is(err, context.DeadlineExceeded),
		errors.As(err, new(*client.ListError)), errors.As(err, new(*client.QueryError)):
		return "unavailable"
	}
	return "other"
}
