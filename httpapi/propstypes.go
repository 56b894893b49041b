package httpapi

import (
	"encoding/json"
	"errors"
	"net/http"

	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// getTypes answers with the names of all bucket types that this node knows and the caller may see.
func (a *API) getTypes(x *exchange, _ *http.Request) *failure {
	x.json(http.StatusOK, map[string][]string{"types": x.visibleTypes()})
	return nil
}

// getTypeProps answers GET and HEAD of a bucket type's properties.
func (a *API) getTypeProps(x *exchange, _ *http.Request) *failure {
	key, f := a.bucket(x)
	if f != nil {
		return f
	}
	x.json(http.StatusOK, map[string]map[string]json.RawMessage{
		"props": a.cfg.Properties.Set().TypeJSON(key.Type)})
	return nil
}

// putTypeProps changes some properties of a bucket type, and makes the type if there is none
// of this name.
func (a *API) putTypeProps(x *exchange, r *http.Request) *failure {
	key, f := pathKey(x)
	if f != nil {
		return f
	}
	if key.Type == ring.DefaultType {
		// The resource exists and has no such method, unlike its siblings.
		x.Header()["Allow"] = []string{"HEAD, GET"}
		return &failure{status: http.StatusMethodNotAllowed, text: props.ErrDefaultType.Error()}
	}
	body, f := propsBody(x, r)
	if f != nil {
		return f
	}
	change, err := props.ParseTypeChange(key.Type, body)
	if errors.Is(err, props.ErrTypeName) {
		return bad(badPath, err.Error())
	}
	if err != nil {
		return a.failedProps(x, key, err)
	}
	return a.changeProps(x, r, key, change)
}
