package httpapi

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// maxPropsBytes bounds the body of a change. Package props has a limit of its own below it,
// with a better explanation.
const maxPropsBytes = 128 << 10

// propsRoutes are the properties of buckets and of bucket types.
func (a *API) propsRoutes(r *routes) {
	r.addTyped(http.MethodGet, "/buckets/{bucket}/props", opProps, readBucket, a.getProps)
	r.addTyped(http.MethodPut, "/buckets/{bucket}/props", opProps, adminBucket, a.putProps)
	r.addTyped(http.MethodDelete, "/buckets/{bucket}/props", opProps, adminBucket, a.deleteProps)
	r.add(http.MethodGet, "/types", opProps, anyToken, a.getTypes)
	r.add(http.MethodGet, "/types/{type}/props", opProps, readType, a.getTypeProps)
	r.add(http.MethodPut, "/types/{type}/props", opProps, adminCluster, a.putTypeProps)
}

// getProps answers GET and HEAD of a bucket's properties.
func (a *API) getProps(x *exchange, _ *http.Request) *failure {
	key, f := a.bucket(x)
	if f != nil {
		return f
	}
	x.json(http.StatusOK, map[string]map[string]json.RawMessage{
		"props": a.cfg.Properties.Set().JSON(key.Type, key.Bucket)})
	return nil
}

// bucket reads type and bucket from the path.
func (a *API) bucket(x *exchange) (ring.Key, *failure) {
	key, f := pathKey(x)
	if f != nil {
		return key, f
	}
	return key, a.checkType(key)
}

// putProps changes some properties of a bucket.
func (a *API) putProps(x *exchange, r *http.Request) *failure {
	key, f := a.bucket(x)
	if f != nil {
		return f
	}
	body, f := propsBody(x, r)
	if f != nil {
		return f
	}
	change, err := props.ParseChange(key.Type, key.Bucket, body)
	if err != nil {
		return a.failedProps(x, key, err)
	}
	return a.changeProps(x, r, key, change)
}

// propsBody reads the body of a change.
func propsBody(x *exchange, r *http.Request) ([]byte, *failure) {
	if stored, _ := contentType(header(r.Header, "Content-Type")); !strings.EqualFold(strings.SplitN(stored, ";", 2)[0], "application/json") {
		return nil, refusal(http.StatusUnsupportedMediaType, badHeader, "Content-Type must be application/json")
	}
	body, err := readBody(x, r, maxPropsBytes)
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, propsTooLarge(props.ErrTooLarge)
	}
	if err != nil {
		return nil, x.bodyFailure(err)
	}
	return body, nil
}

func propsTooLarge(err error) *failure {
	return refusal(http.StatusRequestEntityTooLarge, badProperties, err.Error())
}

// deleteProps puts all properties of a bucket back to the defaults.
func (a *API) deleteProps(x *exchange, r *http.Request) *failure {
	key, f := a.bucket(x)
	if f != nil {
		return f
	}
	return a.changeProps(x, r, key, props.ResetChange(key.Type, key.Bucket))
}

// changeProps applies a change and answers.
func (a *API) changeProps(x *exchange, r *http.Request, key ring.Key, change props.Change) *failure {
	if f := a.mayChange(r, key, change); f != nil {
		return f
	}
	if err := a.cfg.Properties.Apply(r.Context(), change); err != nil {
		return a.failedProps(x, key, err)
	}
	for _, sentence := range change.Doubts() {
		x.warn(sentence)
	}
	x.send(http.StatusNoContent)
	return nil
}

// failedProps answers an error of package props. Two of them have a form of their own.
func (a *API) failedProps(x *exchange, key ring.Key, err error) *failure {
	if invalid, ok := errors.AsType[*props.InvalidError](err); ok {
		x.countRefusal(&failure{reason: badProperties})
		x.json(http.StatusBadRequest, invalid.Messages)
		return nil
	}
	switch {
	case errors.Is(err, props.ErrForm), errors.Is(err, props.ErrTypeForm):
		x.refuse(bad(badProperties, err.Error()))
		return nil
	case errors.Is(err, props.ErrTooLarge):
		return propsTooLarge(err)
	case errors.Is(err, props.ErrFull):
		return refusal(http.StatusInsufficientStorage, badProperties, err.Error())
	}
	a.cfg.Logger.Error("bucket properties could not be changed", "type", key.Type, "bucket", key.Bucket, "err", err)
	return later(unavailable, err.Error())
}

// mayChange refuses another n_val for a bucket, or a bucket type, that is not empty: its
// objects would lie on the replicas of the old one, where requests of the new one do not look
// for them. That holds also for a type that is new here: other nodes may know it already.
func (a *API) mayChange(r *http.Request, key ring.Key, change props.Change) *failure {
	property, needed := change.NeedsEmptyBucket(a.cfg.Properties.Set())
	if !needed {
		return nil
	}
	what := "the bucket"
	if key.Bucket == "" {
		what = "every bucket of the type"
	}
	empty, err := a.cfg.Properties.BucketEmpty(r.Context(), key.Type, key.Bucket)
	if err != nil {
		return later(unavailable, property+" can be changed only while "+what+" is empty, "+
			"and this cannot be checked at the moment: "+err.Error())
	}
	if !empty {
		return refusal(http.StatusConflict, badProperties,
			property+" can be changed only while "+what+" is empty, and deleted keys count until their tombstones are reaped (up to a "+
				"day); copy the objects to a new bucket with the desired "+property+" instead")
	}
	return nil
}
