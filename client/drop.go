package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"
)

// dropSilence is how long a drop may be silent. A node tells twice a second how far it is.
const dropSilence = 10 * time.Second

// DropOptions steer a DropBucket.
type DropOptions struct {
	// Before spares the keys that were written after it, by the nodes' clocks. Zero means the moment at which the drop
	// begins. To go on with a drop that failed, pass the Before that it returned.
	Before time.Time
	// Progress is called about twice a second, on the caller's goroutine. It may be nil.
	Progress func(Dropped)
}

// Dropped is how far a drop has come.
type Dropped struct {
	Before  time.Time `json:"before"`  // see DropOptions
	Total   int64     `json:"total"`   // keys at the beginning; 0 until they are counted
	Dropped int64     `json:"dropped"` // keys; too few if a node died before it could tell
	Kept    int64     `json:"kept"`    // keys that were written after Before
}

// DropBucket deletes all keys of a bucket, except those that are written meanwhile. The bucket's properties stay. It
// blocks until all is done or ctx ends, which stops the drop. A drop that breaks off goes on at another endpoint. The
// result is valid also beside an error; a *QuorumError means that too few nodes answer.
func (c *Client) DropBucket(ctx context.Context, bucket Bucket, opts DropOptions) (Dropped, error) {
	done := Dropped{Before: opts.Before}
	path, err := bucket.path()
	if err != nil {
		return done, err
	}
	for failures := 0; ; failures++ {
		query := url.Values{"confirm": {bucket.Name}}
		if !done.Before.IsZero() {
			query.Set("before", done.Before.UTC().Format(time.RFC3339Nano))
		}
		rep, err := c.do(ctx, call{
			method: http.MethodDelete, path: path, query: query, accept: ndjson, timeout: maxTimeout, stream: true, silence: dropSilence,
		})
		if err != nil {
			return done, err
		}
		if rep.status != http.StatusOK {
			return done, rep.statusError()
		}
		earlier := done.Dropped
		if err = done.follow(rep, opts.Progress); err == nil {
			return done, nil
		}
		if done.Dropped > earlier {
			failures = 0
		}
		if ctx.Err() != nil {
			return done, fmt.Errorf("client: drop %v: %w", bucket, ctx.Err())
		}
		c.endpoints.failed(rep.index, time.Now())
		if failures >= max(c.cfg.Retries, 0) || pause(ctx, failures) != nil {
			return done, errors.Join(err, ctx.Err())
		}
	}
}

// follow adds what one answer tells to d, and closes the answer.
func (d *Dropped) follow(rep *reply, progress func(Dropped)) error {
	defer func() { _ = rep.stream.Close() }() // all that matters was read
	body := &boundedReader{r: rep.stream}
	dec := json.NewDecoder(body)
	earlier := d.Dropped
	for {
		var line struct {
			Before  time.Time `json:"before"`
			Total   int64     `json:"total"`
			Dropped int64     `json:"dropped"`
			Kept    int64     `json:"kept"`
			Done    bool      `json:"done"`
			Error   string    `json:"error"`
		}
		body.left = maxReplyBytes
		if err := dec.Decode(&line); err != nil {
			return fmt.Errorf("client: the response from %s was interrupted while dropping the bucket: %w", rep.endpoint, err)
		}
		if d.Before.IsZero() {
			d.Before = line.Before
		}
		// Each attempt meets the kept keys again, and none of the dropped ones.
		d.Total, d.Dropped, d.Kept = max(d.Total, line.Total), earlier+line.Dropped, line.Kept
		if progress != nil {
			progress(*d)
		}
		switch {
		case line.Error != "":
			return &QuorumError{Endpoint: rep.endpoint, Message: line.Error}
		case line.Done:
			return nil
		}
	}
}
