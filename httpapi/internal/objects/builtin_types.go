package objects

import (
	"fmt"
	"net/http"

	"cartwheel/internal/data/crdt"
	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// dataTypeOf returns the data type of the key's bucket type. typeExists is false for a built-in type that has not been
// created yet. It fails with 404 for any other unknown type, and with 403 for a type that has no data type.
func (g *Group) dataTypeOf(k ring.Key) (t crdt.Type, typeExists bool, e *web.Error) {
	if e := g.router.CheckType(k); e != nil {
		if t, ok := props.BuiltInDataType(k.Type); ok {
			return t, false, nil
		}
		if g.kindOfType(k) == uncreatedType {
			e = noDataTypeError(k.Type)
		}
		return crdt.None, false, e
	}
	if t = g.cfg.Properties.Set().Bucket(k.Type, k.Bucket).DataType; t == crdt.None {
		return t, true, noDataTypeError(k.Type)
	}
	return t, true, nil
}

// noDataTypeError rejects an operation in a bucket type without a data type. The status and the first line are Riak's.
func noDataTypeError(bucketType string) *web.Error {
	return web.NewError(http.StatusForbidden, web.WrongDataType, fmt.Sprintf("Bucket datatype 'undefined' is not a supported type.\n"+
		"The bucket type %q holds plain values. Use a built-in type (counters, sets, gsets, maps or hlls), "+
		"or create a bucket type with the property datatype.\n", bucketType))
}

// plainWriteError rejects a put in a bucket with the data type t.
func plainWriteError(t crdt.Type) *web.Error {
	return web.NewError(http.StatusConflict, web.WrongDataType, "this bucket has the data type "+t.String()+
		`, so it does not accept plain values; POST an operation to .../datatypes/KEY, or use the op "update" in a batch`+"\n")
}

// createBuiltInType creates the built-in bucket type of k for an update with the given options. It creates nothing if
// the quorums of the update are invalid, or if the caller may not create bucket types.
func (g *Group) createBuiltInType(c *web.Context, r *http.Request, k ring.Key, options quorum.Options) *web.Error {
	if err := checkQuorums(options); err != nil {
		return web.ExplainError(err)
	}
	want, _ := props.BuiltInDataType(k.Type)
	if e := c.Authorize(web.AdminCluster, r); e != nil {
		e.Text = fmt.Sprintf("Permission denied: the built-in bucket type %s does not exist yet, and creating it requires the admin role "+
			"for all buckets. Ask an administrator to create it once, with PUT /types/%[1]s/props and the body "+
			`{"props":{"datatype":%q}}`+"\n", k.Type, want)
		return e
	}
	c.AuditAsAdmin()
	if e := g.cfg.CreateBuiltInType(r.Context(), k.Type); e != nil {
		return e
	}
	switch got, typeExists, e := g.dataTypeOf(k); {
	case e != nil:
		return e
	case !typeExists:
		return web.TryLater(web.Unavailable, "the bucket type "+k.Type+" has been created, but has not reached this node yet; try again later\n")
	case got != want:
		return web.NewError(http.StatusConflict, web.WrongDataType, fmt.Sprintf("another client has just created the bucket type %s "+
			"with the data type %s, so it does not accept operations on a %s\n", k.Type, got, want))
	}
	return nil
}

// checkQuorums returns the error that the coordinator would return for a quorum above n_val.
func checkQuorums(o quorum.Options) error {
	for _, q := range [...]struct {
		name  string
		level quorum.Level
	}{{"W", o.W}, {"DW", o.DW}, {"PW", o.PW}, {"node_confirms", o.NodeConfirms}, {"R", o.R}, {"PR", o.PR}} {
		if n := replicasFor(q.level, o.N); n > o.N {
			return &quorum.LevelError{Level: q.name, Value: n, N: o.N}
		}
	}
	return nil
}
