package httpapi

import "net/http"

// oldRoutes are the old paths: /riak/BUCKET/KEY for an object of the default type, /riak/BUCKET for
// everything about a bucket, and /riak for the buckets. They lead to the same objects as the
// others; what differs is the form of the paths in answers.
func (a *API) oldRoutes(r *routes) {
	const bucket, object = "/riak/{bucket}", "/riak/{bucket}/{key}"
	r.add(http.MethodGet, object, opGet, readBucket, oldForm(a.getObject))
	r.add(http.MethodPut, object, opPut, writeBucket, oldForm(a.putObject))
	r.add(http.MethodPost, object, opPut, writeBucket, oldForm(a.putObject))
	r.add(http.MethodDelete, object, opDelete, writeBucket, oldForm(a.deleteObject))
	r.add(http.MethodGet, bucket, opProps, readBucket, a.getOldBucket)
	r.add(http.MethodPut, bucket, opProps, adminBucket, a.putProps)
	r.add(http.MethodPost, bucket, opPut, writeBucket, oldForm(a.putObject))
	r.add(http.MethodGet, "/riak", opList, readType, a.getBuckets)
}

// oldForm makes an action answer with old paths.
func oldForm(serve handler) handler {
	return func(x *exchange, r *http.Request) *failure {
		x.old = true
		return serve(x, r)
	}
}

// getOldBucket answers with the properties of a bucket, its keys, or both.
func (a *API) getOldBucket(x *exchange, r *http.Request) *failure {
	l, f := a.listRequest(x, r)
	switch {
	case f != nil:
		return f
	case l.form != listNone:
		x.op = opList
		l.props = !l.noProps
		return a.list(x, r, l)
	case l.noProps:
		x.warnNoList(&l)
		x.json(http.StatusOK, struct{}{})
		return nil
	case l.query.Prefix != "" || l.query.Start != "" || l.query.Sorted || l.escaped:
		x.warnNoList(&l) // Only a list uses these parameters.
	}
	return a.getProps(x, r)
}
