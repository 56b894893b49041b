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

// dropIdleTimeout is how long the response to DropBucket may be idle. A node reports its progress
// twice a second.
const dropIdleTimeout = 10 * time.Second

// ErrDropPartial is matched by the error of a drop that has deleted all that it could, but may have left keys or expired
// values. For example, only unreachable members may have some keys. The error's text gives the reason.
var ErrDropPartial = errors.New("the drop is incomplete")

// DropOptions are the options of [Client.DropBucket].
type DropOptions struct {
	// Before is the cutoff time. Keys that were written after it, according to the nodes' clocks,
	// are kept. The default is the time at which the drop starts. To resume a drop that failed,
	// pass the [Dropped.Before] that it returned.
	Before time.Time
	// RetryFor is how long a drop that has started keeps trying to resume without making progress,
	// for example while its only endpoint restarts. With 0, it tries only Config.Retries times.
	RetryFor time.Duration
	// Partial deletes the keys that can be listed if the list could miss writes. The drop then ends with [ErrDropPartial].
	Partial bool
	// Progress, if not nil, is called about twice a second on the caller's goroutine.
	Progress func(Dropped)
}

// Dropped is the progress or the result of [Client.DropBucket].
type Dropped struct {
	Before  time.Time `json:"before"`  // the cutoff time; see DropOptions.Before
	Total   int64     `json:"total"`   // the number of keys at the start; 0 until they have been counted
	Dropped int64     `json:"dropped"` // the number of deleted keys; too low if a node died before it reported them
	Kept    int64     `json:"kept"`    // the number of keys that were written after the cutoff time
}

// DropBucket deletes all keys of a bucket, except for those that are written after the drop starts.
// It keeps the bucket's properties.
//
// DropBucket blocks until the drop has finished. Canceling ctx stops the drop. If the response is
// interrupted, the client resumes the drop, on another endpoint if possible. The result is valid
// even if there is an error. A [*QuorumError] means that too few nodes responded.
// See also [ErrMayMissWrites] and [ErrDropPartial].
func (c *Client) DropBucket(ctx context.Context, bucket Bucket, opts DropOptions) (Dropped, error) {
	return c.dropPatiently(ctx, bucket, url.Values{}, opts)
}

// DropPrefix is like [Client.DropBucket], but deletes only the keys that start with prefix. An empty
// prefix is an error.
func (c *Client) DropPrefix(ctx context.Context, bucket Bucket, prefix string, opts DropOptions) (Dropped, error) {
	return c.dropPatiently(ctx, bucket, url.Values{"prefix": {prefix}}, opts)
}

// dropRetryPause is the time between the calls of drop while DropOptions.RetryFor lasts.
const dropRetryPause = time.Second

// dropPatiently calls drop again after a temporary failure, as DropOptions.RetryFor describes.
func (c *Client) dropPatiently(ctx context.Context, bucket Bucket, query url.Values, opts DropOptions) (Dropped, error) {
	hasStarted := false
	reportProgress := opts.Progress
	opts.Progress = func(d Dropped) {
		hasStarted = true
		if reportProgress != nil {
			reportProgress(d)
		}
	}

	progress := Dropped{Before: opts.Before}
	var failingSince time.Time
	for {
		droppedBefore := progress.Dropped
		var err error
		progress, err = c.drop(ctx, bucket, query, progress, opts)
		if failingSince.IsZero() || progress.Dropped > droppedBefore {
			failingSince = time.Now()
		}

		refusal, isRefused := errors.AsType[*StatusError](err)
		lacksMembers := errors.Is(err, ErrDropPartial) || errors.Is(err, ErrMayMissWrites)
		isPermanent := lacksMembers || Denied(err) || isRefused && refusal.Status < 500 && !errors.Is(err, ErrRateLimited)
		if err == nil || !hasStarted || isPermanent || time.Since(failingSince) >= opts.RetryFor {
			return progress, err
		}

		select {
		case <-time.After(dropRetryPause):
		case <-ctx.Done():
			return progress, fmt.Errorf("client: drop %v: %w", bucket, ctx.Err())
		}
	}
}

// drop continues a drop from the given progress, and resumes it after interruptions. Every attempt has the parameters in query.
func (c *Client) drop(ctx context.Context, bucket Bucket, query url.Values, progress Dropped, opts DropOptions) (Dropped, error) {
	query.Set("confirm", bucket.Name)
	path, err := bucket.urlPath()
	if err != nil {
		return progress, err
	}
	sendsPartial := opts.Partial
	for failures := 0; ; failures++ {
		query.Del("partial")
		setPartial(query, sendsPartial)
		if !progress.Before.IsZero() {
			query.Set("before", progress.Before.UTC().Format(time.RFC3339Nano))
		}
		resp, err := c.do(ctx, call{
			method: http.MethodDelete, path: path, query: query, accept: ndjson, timeout: maxTimeout, stream: true, idleTimeout: dropIdleTimeout,
		})
		if err != nil {
			return progress, err
		}
		if sendsPartial && resp.refusesPartialDrop() {
			sendsPartial = false
			continue
		}
		if resp.status != http.StatusOK {
			return progress, resp.statusError()
		}
		droppedBefore := progress.Dropped
		err = progress.readProgress(resp, opts.Progress)
		if err == nil || errors.Is(err, ErrDropPartial) {
			return progress, err
		}
		if progress.Dropped > droppedBefore {
			failures = 0
		}
		if ctx.Err() != nil {
			return progress, fmt.Errorf("client: drop %v: %w", bucket, ctx.Err())
		}
		c.endpoints.recordFailure(resp.endpointIndex, time.Now())
		if failures >= max(c.cfg.Retries, 0) || sleepBackoff(ctx, failures) != nil {
			return progress, errors.Join(err, ctx.Err())
		}
	}
}

// readProgress reads the progress lines of one response into d, calls progress for each line, and
// closes the response. It returns nil if the drop has finished.
func (d *Dropped) readProgress(resp *response, progress func(Dropped)) error {
	defer func() { _ = resp.stream.Close() }() // the outcome is already known
	body := &boundedReader{r: resp.stream}
	dec := json.NewDecoder(body)
	droppedBefore := d.Dropped
	for {
		var line struct {
			Before  time.Time `json:"before"`
			Total   int64     `json:"total"`
			Dropped int64     `json:"dropped"`
			Kept    int64     `json:"kept"`
			Done    bool      `json:"done"`
			Partial bool      `json:"partial"`
			Warning string    `json:"warning"` // takes the place of Partial and Error in the PreviousRelease
			Error   string    `json:"error"`
			Code    string    `json:"code"`
		}
		body.remaining = maxResponseBytes
		if err := dec.Decode(&line); err != nil {
			return fmt.Errorf("client: the response from %s was interrupted while dropping the bucket: %w", resp.endpoint, err)
		}
		if d.Before.IsZero() {
			d.Before = line.Before
		}
		// Only the dropped keys add up across attempts, because each attempt counts the kept keys
		// again.
		d.Total, d.Dropped, d.Kept = max(d.Total, line.Total), droppedBefore+line.Dropped, line.Kept
		if progress != nil {
			progress(*d)
		}
		switch {
		case line.Partial:
			return fmt.Errorf("client: %w: %s", ErrDropPartial, line.Error)
		case line.Done && line.Warning != "":
			return fmt.Errorf("client: %w: %s", ErrDropPartial, line.Warning)
		case line.Error != "":
			return &QuorumError{Endpoint: resp.endpoint, Message: line.Error, code: line.Code}
		case line.Done:
			return nil
		}
	}
}
