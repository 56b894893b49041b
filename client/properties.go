package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"time"
)

// ErrChangeUnconfirmed is matched, in addition to the cause of the failure, by the error of a change of
// properties that is saved but not in force on all nodes, or that a node may still apply. Repeat the change
// until it succeeds.
var ErrChangeUnconfirmed = errors.New("an attempt got no response, so the change may still take effect")

// SetProperties sets the given properties of a bucket, such as "n_val" or "allow_mult", and leaves
// its other properties unchanged. When it succeeds, the change is in force. See also [ErrChangeUnconfirmed].
//
// If the server rejects a value, nothing changes, and the error is a [*StatusError] that matches
// [ErrBadRequest]. See also [Config.OnWarning].
func (c *Client) SetProperties(ctx context.Context, bucket Bucket, props map[string]any) error {
	path, err := bucket.urlPath()
	if err != nil {
		return err
	}
	return c.putProperties(ctx, path, "bucket "+bucket.String(), props)
}

// Properties returns the properties of a bucket as the responding node knows them, including those
// that the bucket inherits from its type. Numbers have the type float64.
func (c *Client) Properties(ctx context.Context, bucket Bucket) (map[string]any, error) {
	path, err := bucket.urlPath()
	if err != nil {
		return nil, err
	}
	return c.getProperties(ctx, path)
}

// ResetProperties removes a bucket's own properties, so that it inherits all properties from its
// type.
func (c *Client) ResetProperties(ctx context.Context, bucket Bucket) error {
	path, err := bucket.urlPath()
	if err != nil {
		return err
	}
	return c.sendPropertyChange(ctx, call{method: http.MethodDelete, path: path + "/props", accept: "*/*"})
}

// Types returns the names of the bucket types that the responding node knows, including "default".
func (c *Client) Types(ctx context.Context) ([]string, error) {
	var body struct {
		Types []string `json:"types"`
	}
	if err := c.GetJSON(ctx, "/types", nil, &body); err != nil {
		return nil, err
	}
	return body.Types, nil
}

// SetTypeProperties sets properties of a bucket type, as [Client.SetProperties] does for a bucket.
// It creates the type if necessary. With empty props, it only creates the type.
func (c *Client) SetTypeProperties(ctx context.Context, name string, props map[string]any) error {
	if name == "" {
		return errNoType
	}
	if props == nil {
		props = map[string]any{}
	}
	return c.putProperties(ctx, "/types/"+escapeSegment(name), "type "+name, props)
}

// TypeProperties returns the properties of a bucket type. If the type does not exist, the error is
// a [*StatusError] with status 404.
func (c *Client) TypeProperties(ctx context.Context, name string) (map[string]any, error) {
	if name == "" {
		return nil, errNoType
	}
	return c.getProperties(ctx, "/types/"+escapeSegment(name))
}

var errNoType = fmt.Errorf("client: the name of a bucket type must not be empty: %w", ErrBadRequest)

// putProperties sets properties of the bucket or bucket type at path. subject names that bucket or
// type in errors.
func (c *Client) putProperties(ctx context.Context, path, subject string, props map[string]any) error {
	if ttl, isDuration := props["ttl"].(time.Duration); isDuration {
		props = maps.Clone(props)
		props["ttl"] = ttl.String() // JSON would have nanoseconds, which a node reads as seconds.
	}

	body, err := json.Marshal(map[string]any{"props": props})
	if err != nil {
		return fmt.Errorf("client: encode the properties of %s: %w: %w", subject, ErrBadRequest, err)
	}
	return c.sendPropertyChange(ctx, call{
		method: http.MethodPut, path: path + "/props", header: http.Header{"Content-Type": {"application/json"}},
		accept: "application/json", body: body,
	})
}

// sendPropertyChange sends a request that sets or resets properties, and passes any warning to
// Config.Warned. Such a request is idempotent, so it is not marked as a write, and never fails with
// an IndeterminateError.
func (c *Client) sendPropertyChange(ctx context.Context, cl call) error {
	hasLostResponse := false
	cl.onLostResponse = func() { hasLostResponse = true }

	resp, err := c.do(ctx, cl)
	switch {
	case err != nil && hasLostResponse:
		return fmt.Errorf("%w; %w", err, ErrChangeUnconfirmed)
	case err != nil:
		return err
	case resp.status == http.StatusServiceUnavailable && hasLostResponse:
		refusal := resp.quorumError()
		refusal.Message += "; " + ErrChangeUnconfirmed.Error()
		refusal.NotApplied = false
		refusal.isChangeUnconfirmed = true
		return refusal
	}

	if resp.status != http.StatusNoContent {
		return resp.statusError()
	}
	if text := resp.header.Get(headerWarning); text != "" && c.cfg.Warned != nil {
		c.cfg.Warned(text)
	}
	return nil
}

func (c *Client) getProperties(ctx context.Context, path string) (map[string]any, error) {
	var body struct {
		Props map[string]any `json:"props"`
	}
	if err := c.GetJSON(ctx, path+"/props", nil, &body); err != nil {
		return nil, err
	}
	return body.Props, nil
}
