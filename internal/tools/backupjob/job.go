package backupjob

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/backup/archive"
)

// Job is one backup or restore.
type Job struct {
	HTTP         *http.Client
	Endpoints    []string          // the next one is asked when one fails
	Token        string            // sent as a bearer token, if not empty
	RetryFor     time.Duration     // how long a page is tried that fails for a passing reason
	Type, Bucket string            // without Bucket: all
	Note         func(text string) // gets what an operator should know

	// Partial lets a backup save what can be read of partitions with too few owners. If that happens,
	// the backup is finished and the error is a *PartialError.
	Partial bool

	// Of a restore: see [backup.Options]. Listed gets the keys of the reports, one at a time.
	Revive, DryRun, Fast bool
	Listed               func(outcome backup.Outcome, path string) error
	SkipDamaged          bool // see [Job.Restore]

	endpoint atomic.Int64 // the last one that worked
	reached  atomic.Bool  // some node has answered
	degraded atomic.Bool  // a page has failed for RetryFor, so a partial backup accepts gaps from now on

	mu       sync.Mutex
	progress Progress
	gaps     []archive.Gap // at most one for each partition
}

// Progress is how far a job has come.
type Progress struct {
	Done, Total    int64 // partitions of a backup, objects of a restore; Total is 0 while it is not known
	Objects, Bytes int64 // in the backup; the bytes are compressed
	Reused         int   // partitions that were not fetched
	Counts         map[backup.Outcome]int64
	Waiting        error // why the last request is repeated
}

// Progress returns how far the job is now.
func (j *Job) Progress() Progress {
	j.mu.Lock()
	defer j.mu.Unlock()
	p := j.progress
	p.Counts = maps.Clone(p.Counts)
	return p
}

func (j *Job) update(change func(*Progress)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	change(&j.progress)
}

// request is one that may be repeated.
type request struct {
	method, path string
	query        url.Values
	body         []byte
	within       time.Duration
	read         func(io.Reader) error // the body of an answer with status 200
}

// refusal is an answer that would be the same again.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// dataLoss is the refusal of a page with status 409: see [backup.ErrDataLoss].
type dataLoss struct{ error }

// Is matches [backup.ErrDataLoss], which arrives over HTTP as a status code.
func (dataLoss) Is(target error) bool { return target == backup.ErrDataLoss }

// unavailable is a response with status 503.
type unavailable struct{ error }

func (u unavailable) Unwrap() error { return u.error }

// do tries the endpoints in turn until RetryFor has passed. If none has ever answered, it tries each once.
func (j *Job) do(ctx context.Context, r request) error {
	if j.Bucket != "" {
		r.query.Set("type", j.Type)
		r.query.Set("bucket", j.Bucket)
	}
	var failing time.Time
	for pause := 100 * time.Millisecond; ; pause = min(2*pause, 2*time.Second) {
		var err error
		first := int(j.endpoint.Load())
		for i := range j.Endpoints {
			at := (first + i) % len(j.Endpoints)
			err = j.tryWatched(ctx, j.Endpoints[at], r)
			j.update(func(p *Progress) { p.Waiting = err })
			if _, refused := errors.AsType[refusal](err); err == nil || refused {
				j.endpoint.Store(int64(at))
				return err
			}
		}
		if failing.IsZero() {
			failing = time.Now()
		}
		if !j.reached.Load() || time.Since(failing) >= j.RetryFor {
			return err
		}
		wait := pause
		if e, ok := errors.AsType[*client.StatusError](err); ok {
			wait = max(pause, min(e.RetryAfter, j.RetryFor))
		}
		if err := timeutil.Sleep(ctx, wait); err != nil {
			return err
		}
	}
}

// A page may take minutes under a throttle. So a ping tells a slow node from one that stands still.
const (
	pingAfter  = 5 * time.Second
	pingWithin = 10 * time.Second
)

var errSilent = errors.New("the node does not respond to pings")

// tryWatched is try, but gives a silent node up if there is another one.
func (j *Job) tryWatched(ctx context.Context, endpoint string, r request) error {
	if endpoint = strings.TrimSpace(endpoint); !strings.Contains(endpoint, "://") {
		endpoint = "http://" + endpoint
	}
	if len(j.Endpoints) == 1 {
		return j.try(ctx, endpoint, r)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() {
		for {
			if timeutil.Sleep(ctx, pingAfter) != nil {
				return
			}
			if j.silent(ctx, endpoint) {
				cancel(errSilent)
			}
		}
	})
	return j.try(ctx, endpoint, r)
}

// silent reports whether a ping runs out of time. A refusal is no silence: a node that stops still finishes its requests.
func (j *Job) silent(ctx context.Context, endpoint string) bool {
	ctx, cancel := context.WithTimeout(ctx, pingWithin)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, endpoint+"/ping", nil)
	if err != nil {
		return false
	}
	resp, err := j.HTTP.Do(req)
	if err == nil {
		_ = resp.Body.Close() // it is empty
	}
	return err != nil && ctx.Err() != nil
}

func (j *Job) try(ctx context.Context, endpoint string, r request) error {
	ctx, cancel := context.WithTimeout(ctx, r.within)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, r.method, endpoint+r.path+"?"+r.query.Encode(), bytes.NewReader(r.body))
	if err != nil {
		return refusal{err}
	}
	req.Header.Set("Content-Type", "application/octet-stream")
	if j.Token != "" {
		req.Header.Set("Authorization", "Bearer "+j.Token)
	}
	resp, err := j.HTTP.Do(req)
	if err != nil {
		return fmt.Errorf("no response from %s: %w", endpoint, errors.Unwrap(err)) // without the long URL
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNotFound {
		return fmt.Errorf("%s does not serve %s: it is not a Cartwheel node, or it runs an older version", endpoint, r.path)
	}
	if page := strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html"); resp.StatusCode < 400 && (page || resp.StatusCode != http.StatusOK) {
		return fmt.Errorf("%w: %s returned status %d with the content type %.60q",
			client.ErrNotNode, endpoint, resp.StatusCode, resp.Header.Get("Content-Type"))
	}
	if resp.StatusCode == http.StatusOK {
		if err := r.read(resp.Body); err != nil {
			return fmt.Errorf("read the response from %s: %w", endpoint, err)
		}
		j.reached.Store(true)
		return nil
	}
	j.reached.Store(true)
	err = failure(endpoint, resp)
	if resp.StatusCode == http.StatusBadRequest && r.query.Has("partial") {
		// This is not a refusal, because another endpoint may have been upgraded.
		return fmt.Errorf("%s; nodes that run a version before 0.3.0 cannot make a partial backup", strings.TrimSpace(err.Error()))
	}
	return err
}

// failure returns the error of an answer that is no success.
func failure(endpoint string, resp *http.Response) error {
	said := struct {
		Error string `json:"error"`
	}{resp.Status}
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<10)) // without it the status is enough, as of a proxy's page
	if json.Unmarshal(body, &said) != nil && len(body) > 0 && strings.HasPrefix(resp.Header.Get("Content-Type"), "text/plain") {
		said.Error, _, _ = strings.Cut(string(body), "\n")
	}
	seconds, _ := strconv.ParseUint(resp.Header.Get("Retry-After"), 10, 16) // 0 without one
	status := &client.StatusError{
		Endpoint: endpoint, Status: resp.StatusCode, Message: said.Error, RetryAfter: time.Duration(seconds) * time.Second,
	}
	switch {
	case client.Denied(status):
		return refusal{status}
	case errors.Is(status, client.ErrRateLimited):
		return status
	}
	err := fmt.Errorf("%s: %s", endpoint, said.Error)
	if resp.StatusCode == http.StatusConflict {
		return refusal{dataLoss{err}}
	}
	if resp.StatusCode < 500 && resp.StatusCode != http.StatusRequestTimeout {
		return refusal{err}
	}
	if resp.StatusCode == http.StatusServiceUnavailable {
		return unavailable{err}
	}
	return err
}

// inParallel lets some workers do what feed hands over, and returns the first error. Work that was handed over before feed
// failed is finished.
func inParallel[T any](ctx context.Context, workers int, feed func(hand func(T) error) error, do func(context.Context, T) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	work := make(chan T)
	var working sync.WaitGroup
	for range workers {
		working.Go(func() {
			for w := range work {
				if err := do(ctx, w); err != nil {
					cancel(err)
					return
				}
			}
		})
	}
	err := feed(func(w T) error {
		select {
		case work <- w:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	close(work)
	if working.Wait(); ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
