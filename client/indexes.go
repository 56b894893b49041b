package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

// indexPollInterval is the pause between two requests of AwaitIndex.
const indexPollInterval = 200 * time.Millisecond

var errNoIndex = fmt.Errorf("client: the name of an index must not be empty: %w", ErrBadRequest)

// ErrUndeclaredIndex means that a bucket or bucket type does not declare the named index.
var ErrUndeclaredIndex = errors.New("the index is not declared")

// unknownIndexError returns the error that /v1 has for a query of an undeclared index, and nil for any other response.
// Riak's path may only warn, and return no hits.
func (r *response) unknownIndexError() error {
	message := r.header.Get(headerWarning)
	if r.isError() {
		message = r.errorMessage()
	}
	if code := r.header.Get(headerErrorCode); code == "unknown_index" {
		return &StatusError{Endpoint: r.endpoint, Status: http.StatusBadRequest, Message: message, Code: code}
	}
	return nil
}

// IndexScope is the bucket or bucket type that declares an index. Create it with [BucketScope] or
// [TypeScope].
type IndexScope struct {
	bucket    Bucket
	wholeType bool
}

// BucketScope returns the scope of one bucket.
func BucketScope(bucket Bucket) IndexScope { return IndexScope{bucket: bucket} }

// TypeScope returns the scope of all buckets of a bucket type. An empty name means "default".
func TypeScope(name string) IndexScope {
	return IndexScope{bucket: Bucket{Type: cmp.Or(name, "default")}, wholeType: true}
}

// String returns the scope for display, such as "bucket users" or "bucket type shop".
func (s IndexScope) String() string {
	if s.wholeType {
		return "bucket type " + s.bucket.Type
	}
	return "bucket " + s.bucket.String()
}

// IndexStatus describes a declared index.
type IndexStatus struct {
	Name string `json:"name"`
	// Pointers holds the JSON Pointer that selects the terms, or several pointers whose strings are
	// joined with "|".
	Pointers []string `json:"pointers"`
	// Ready means that a majority of the members responded, and that each of them has indexed its
	// existing values.
	Ready bool `json:"ready"`
	// Unknown means that the node reaches no majority of the members, which may lack the declaration.
	Unknown bool `json:"unknown,omitempty"`
	// Done is the progress of the build, from 0 to 1.
	Done float64 `json:"done"`
	// Inherited means that a bucket has the index from its bucket type.
	Inherited bool `json:"inherited,omitempty"`
	// AlsoOwn means that the bucket declares an inherited index too, and keeps the index if the type
	// drops it.
	AlsoOwn bool `json:"also_own,omitempty"`
	// Unreachable names the members that did not respond. Ready and Done do not account for those members.
	Unreachable []string `json:"unreachable,omitempty"`
	// Paused names the members whose build waits for disk space.
	Paused []string `json:"paused,omitempty"`
	// Count is set only by [Client.IndexesWithCounts].
	Count *IndexCount `json:"count,omitempty"`
}

// IndexCount says how many values of a bucket have terms in an index.
type IndexCount struct {
	Values    int `json:"values"`     // the number of values that were examined
	WithTerms int `json:"with_terms"` // how many of those values have a term
	// Complete is false if only a sample was examined, because the bucket is large or a member did not respond.
	Complete bool `json:"complete"`
	// Problem tells a person what is probably wrong with the declaration or the values, if anything is.
	Problem string `json:"problem,omitempty"`
}

// pointerList decodes a declaration, which is one JSON Pointer or a list of pointers.
type pointerList []string

// UnmarshalJSON accepts a string or a list of strings.
func (p *pointerList) UnmarshalJSON(data []byte) error {
	if data[0] != '"' {
		return json.Unmarshal(data, (*[]string)(p))
	}
	*p = pointerList{""}
	return json.Unmarshal(data, &(*p)[0])
}

// Indexes returns the declared indexes of a scope, sorted by name. The indexes of a bucket include
// those of its type. Terms that are sent as X-Riak-Index headers need no declaration, and their
// indexes are not listed.
func (c *Client) Indexes(ctx context.Context, scope IndexScope) ([]IndexStatus, error) {
	return c.fetchIndexes(ctx, scope, nil, false)
}

// IndexesWithCounts is like [Client.Indexes], and also sets [IndexStatus.Count], for which each member
// reads up to 10,000 values per index. There are no counts for a bucket type.
func (c *Client) IndexesWithCounts(ctx context.Context, scope IndexScope) ([]IndexStatus, error) {
	if scope.wholeType {
		return c.Indexes(ctx, scope)
	}
	return c.fetchIndexes(ctx, scope, url.Values{"count_terms": {"true"}}, false)
}

func (c *Client) fetchIndexes(ctx context.Context, scope IndexScope, query url.Values, forRewrite bool) ([]IndexStatus, error) {
	bucket := scope.bucket
	if scope.wholeType {
		bucket.Name = NewRequestID() // An unused bucket has exactly the indexes of its type.
	}
	path, err := bucket.urlPath()
	if err != nil {
		return nil, err
	}
	var body struct {
		Indexes map[string]struct {
			From        pointerList `json:"from"`
			State       string      `json:"state"`
			Done        float64     `json:"done"`
			Inherited   bool        `json:"inherited"`
			AlsoOwn     bool        `json:"also_own"`
			Unreachable []string    `json:"unreachable"`
			Paused      []string    `json:"paused"`
			Count       *IndexCount `json:"count"`
		} `json:"indexes"`
	}
	if err := c.getJSON(ctx, path+"/index", query, forRewrite, &body); err != nil {
		return nil, err
	}
	if body.Indexes == nil {
		return nil, fmt.Errorf("client: the response does not contain the indexes of the %s", scope)
	}
	list := make([]IndexStatus, 0, len(body.Indexes))
	for _, name := range slices.Sorted(maps.Keys(body.Indexes)) {
		index := body.Indexes[name]
		status := IndexStatus{
			Name: name, Pointers: index.From, Ready: index.State == "ready", Unknown: index.State == "unknown", Done: index.Done,
			Inherited: index.Inherited && !scope.wholeType, Unreachable: index.Unreachable, Paused: index.Paused, Count: index.Count,
			AlsoOwn: index.AlsoOwn,
		}
		if status.Ready {
			status.Done = 1
		}
		list = append(list, status)
	}
	return list, nil
}

// DeclareIndex adds an index to a scope, or changes the pointers of an existing index. The name must
// end in "_bin" for strings, "_int" for integers or "_num" for all numbers. A JSON Pointer such as
// "/address/city" selects the terms in each JSON value.
//
// The cluster indexes the existing values in the background, and queries fail until it has finished;
// see [Client.AwaitIndex]. The scope's other indexes stay as they are.
func (c *Client) DeclareIndex(ctx context.Context, scope IndexScope, name string, pointers ...string) error {
	switch {
	case name == "":
		return errNoIndex
	case len(pointers) == 0:
		return fmt.Errorf("client: the index %q needs at least one JSON Pointer: %w", name, ErrBadRequest)
	}

	// A change of a type would create a misspelt type. This read fails unless the type exists or is built in.
	if scope.wholeType {
		if _, err := c.Indexes(ctx, scope); err != nil {
			return err
		}
	}
	return c.changeIndex(ctx, scope, strings.ToLower(name), pointers)
}

// DropIndex removes the declaration of an index, and leaves the values unchanged. If the scope
// itself does not declare the index, or only repeats its type's declaration, the error matches
// [ErrUndeclaredIndex].
func (c *Client) DropIndex(ctx context.Context, scope IndexScope, name string) error {
	if name == "" {
		return errNoIndex
	}
	list, err := c.fetchIndexes(ctx, scope, nil, true)
	if err != nil {
		return err
	}

	name = strings.ToLower(name)
	switch i := slices.IndexFunc(list, func(s IndexStatus) bool { return s.Name == name }); {
	case i < 0:
		return fmt.Errorf("client: drop %q: %w by the %s", name, ErrUndeclaredIndex, scope)
	case list[i].AlsoOwn:
		return fmt.Errorf(`client: drop %q: %w by the %s alone, but also by its bucket type; `+
			`to remove only the bucket's copy, set the index to null in its property "indexes"`, name, ErrUndeclaredIndex, scope)
	case list[i].Inherited:
		return fmt.Errorf("client: drop %q: %w by the %s, but by its bucket type", name, ErrUndeclaredIndex, scope)
	}
	return c.changeIndex(ctx, scope, name, nil)
}

// AwaitIndex blocks until an index is ready, or until ctx is done. It passes each status that it
// reads to progress, unless progress is nil. If the index is not declared, the error matches
// [ErrUndeclaredIndex].
func (c *Client) AwaitIndex(ctx context.Context, scope IndexScope, name string, progress func(IndexStatus)) error {
	poll := time.NewTicker(indexPollInterval)
	defer poll.Stop()
	for {
		list, err := c.Indexes(ctx, scope)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(list, func(s IndexStatus) bool { return s.Name == strings.ToLower(name) })
		if i < 0 {
			return fmt.Errorf("client: wait for %q: %w by the %s", name, ErrUndeclaredIndex, scope)
		}
		if progress != nil {
			progress(list[i])
		}
		if list[i].Ready {
			return nil
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// setIndexes sends the property "indexes" of a scope. An index whose pointers are nil is removed.
func (c *Client) setIndexes(ctx context.Context, scope IndexScope, indexes map[string][]string) error {
	fields := map[string]any{}
	for name, pointers := range indexes {
		if fields[name] = pointers; len(pointers) == 1 {
			fields[name] = pointers[0]
		}
	}

	props := map[string]any{"indexes": fields}
	if scope.wholeType {
		return c.SetTypeProperties(ctx, scope.bucket.Type, props)
	}
	return c.SetProperties(ctx, scope.bucket, props)
}

// changeIndex declares one index, or removes it if pointers is nil.
//
// A node of the PreviousRelease, 0.14.0, would replace all declarations with this one. It rejects removals, so the request also
// removes an index that does not exist, and a rejected request is followed by one with all declarations.
func (c *Client) changeIndex(ctx context.Context, scope IndexScope, name string, pointers []string) error {
	err := c.setIndexes(ctx, scope, map[string][]string{name: pointers, NewRequestID() + "_bin": nil})
	if e, ok := errors.AsType[*StatusError](err); !ok || e.Status != http.StatusBadRequest {
		return err
	}

	own, err := c.ownIndexes(ctx, scope)
	if err != nil {
		return err
	}
	if own[name] = pointers; pointers != nil {
		return c.setIndexes(ctx, scope, own)
	}

	delete(own, name)
	if err := c.setIndexes(ctx, scope, own); err != nil {
		return err
	}

	// That request may have reached a newer node, where it has removed nothing.
	if own, err = c.ownIndexes(ctx, scope); err != nil || own[name] == nil {
		return err
	}
	return c.setIndexes(ctx, scope, map[string][]string{name: nil})
}

// ownIndexes returns the pointers of the indexes that a scope declares itself.
func (c *Client) ownIndexes(ctx context.Context, scope IndexScope) (map[string][]string, error) {
	list, err := c.fetchIndexes(ctx, scope, nil, true)
	own := map[string][]string{}
	for _, s := range list {
		if !s.Inherited || s.AlsoOwn {
			own[s.Name] = s.Pointers
		}
	}
	return own, err
}
