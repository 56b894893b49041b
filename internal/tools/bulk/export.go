package bulk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"cartwheel/client"
	"cartwheel/internal/tools/recordfile"

	"github.com/cenkalti/backoff/v5"
)

const (
	// exportAhead is how many pages are read while an earlier one is written.
	exportAhead = 4
	// A page has as many keys as make pageBytes, if they are like the last ones. It grows by half at most, so that
	// large objects after small ones take little more.
	firstPage = 8
	maxPage   = 200
	pageBytes = 1 << 20
	// listFor is how long a node lets a list take; then the next one goes on.
	listFor = time.Hour
)

// Exporter reads the objects of a bucket in the order of their keys and writes them. Its exported fields are set before
// Run, which is called once. Memory is bounded by its pages: exportAhead and two more.
type Exporter struct {
	Client   *client.Client
	Bucket   client.Bucket
	List     client.ListOptions // which keys
	Read     client.GetOptions
	RetryFor time.Duration // how long to repeat what fails for a passing reason; 0: one attempt
	Out      *recordfile.Writer

	single   bool         // objects are read one by one
	pageSize atomic.Int64 // of the next page
	failed   int          // objects that were left out
	flaw     error        // of the first one
	mu       sync.Mutex
	done     Exported
}

// Exported is how far an export has come.
type Exported struct {
	Keys, Siblings int64  // Siblings: keys that have some
	Last           string // key
	Complete       bool   // all keys were seen, though some may have been left out
}

// page is a run of keys on its way.
type page struct {
	keys    []string
	objects []*client.Object // nil where a key was deleted meanwhile
	errs    []error
	ready   chan struct{} // closed when the objects are there
}

// Run writes all objects. It returns after its last goroutine has ended.
func (e *Exporter) Run(ctx context.Context) error {
	props, err := e.Client.Properties(ctx, e.Bucket)
	if err != nil {
		return err
	}
	// A batch cannot ask for the siblings that a rule hides.
	if rule, _ := props["resolve"].(string); rule != "" && rule != client.ResolveSiblings {
		e.single, e.Read.Resolve = true, client.ResolveSiblings
	}
	ctx, cancel := context.WithCancel(ctx)
	pages := make(chan *page, exportAhead)
	var wg sync.WaitGroup
	var listErr error
	wg.Go(func() {
		defer close(pages)
		listErr = e.eachPage(ctx, func(keys []string) bool {
			p := &page{keys: keys, ready: make(chan struct{})}
			select {
			case pages <- p:
			case <-ctx.Done():
				return false
			}
			wg.Go(func() {
				defer close(p.ready)
				e.fetch(ctx, p)
			})
			return true
		})
	})
	for p := range pages {
		<-p.ready
		if err == nil {
			if err = e.write(p); err != nil {
				cancel()
			}
		}
	}
	cancel()
	wg.Wait()
	if err = cmp.Or(err, listErr); err != nil {
		return err
	}
	e.mu.Lock()
	e.done.Complete = true
	e.mu.Unlock()
	if e.failed > 0 {
		return fmt.Errorf("skipped %d of %d keys: %w", e.failed, int64(e.failed)+e.done.Keys, e.flaw)
	}
	return nil
}

// eachPage lists the keys and calls do with them, page by page, until it returns false.
func (e *Exporter) eachPage(ctx context.Context, do func(keys []string) bool) error {
	e.pageSize.Store(firstPage)
	opts := e.List
	opts.Sorted, opts.Timeout = true, listFor
	for {
		var keys []string
		var last string
		var err error
		for key, failed := range e.Client.Keys(ctx, e.Bucket, opts) {
			if err = failed; err != nil {
				break
			}
			last = key
			if keys = append(keys, key); len(keys) >= int(e.pageSize.Load()) {
				if !do(keys) {
					return ctx.Err()
				}
				keys = nil
			}
		}
		if len(keys) > 0 && !do(keys) {
			return ctx.Err()
		}
		if list, ok := errors.AsType[*client.ListError](err); !ok || !list.Is(client.ErrServerTimeout) || last == "" {
			return err
		}
		opts.Start = last + "\x00"
	}
}

// fetch reads the objects of a page, repeating what fails for a passing reason.
func (e *Exporter) fetch(ctx context.Context, p *page) {
	p.objects, p.errs = make([]*client.Object, len(p.keys)), make([]error, len(p.keys))
	left := make([]int, len(p.keys))
	for i := range left {
		left[i] = i
	}
	pauses := backoff.NewExponentialBackOff()
	pauses.InitialInterval, pauses.MaxInterval, pauses.Multiplier = firstPause, longest, pauseGrowth
	_, _ = backoff.Retry(ctx, func() (struct{}, error) { // each key has its own error
		e.get(ctx, p, left)
		left = slices.DeleteFunc(left, func(i int) bool { return p.errs[i] == nil || !passing(p.errs[i]) })
		if len(left) == 0 {
			return struct{}{}, nil
		}
		if err := p.errs[left[0]]; e.RetryFor == 0 {
			return struct{}{}, backoff.Permanent(err)
		} else {
			return struct{}{}, err
		}
	}, backoff.WithBackOff(pauses), backoff.WithMaxElapsedTime(e.RetryFor))
	e.resize(p)
}

// get makes one attempt at reading some keys of a page.
func (e *Exporter) get(ctx context.Context, p *page, which []int) {
	var ops []client.BatchOp
	var batched []int
	for _, i := range which {
		if e.single || !utf8.ValidString(p.keys[i]) {
			p.objects[i], p.errs[i] = e.Client.Get(ctx, e.Bucket.Key(p.keys[i]), e.Read)
			continue
		}
		ops = append(ops, client.BatchOp{Kind: client.BatchGet, Key: p.keys[i]})
		batched = append(batched, i)
	}
	results, err := e.Client.BatchDo(ctx, e.Bucket, ops, client.BatchOptions{Quorum: e.Read.Quorum})
	for n, i := range batched {
		if results == nil {
			p.errs[i] = err
			continue
		}
		p.objects[i], p.errs[i] = results[n].Object, results[n].Err
		if altered(p.objects[i]) {
			p.objects[i], p.errs[i] = e.Client.Get(ctx, e.Bucket.Key(p.keys[i]), e.Read)
		}
	}
	for _, i := range which {
		if errors.Is(p.errs[i], client.ErrNotFound) {
			p.objects[i], p.errs[i] = nil, e.confirmDeleted(ctx, p.keys[i])
		}
	}
}

// confirmDeleted returns nil if a key that a read did not find is no longer listed either. Lists
// also see writes that only hints or a single owner have, so a key that is still listed has not been
// deleted. The error is then a QuorumError, and the read is retried.
func (e *Exporter) confirmDeleted(ctx context.Context, key string) error {
	page, err := e.Client.KeysPage(ctx, e.Bucket, client.ListOptions{Prefix: key, Limit: 1})
	switch {
	case client.Denied(err) || ctx.Err() != nil:
		return cmp.Or(ctx.Err(), err)
	case err != nil:
		return &client.QuorumError{Message: fmt.Sprintf("the key %q was not found, and its deletion could not be confirmed: %v", key, err)}
	case slices.Contains(page.Names, key):
		return &client.QuorumError{Message: fmt.Sprintf("the key %q is listed, but its latest write has not reached enough owners yet", key)}
	}
	return nil
}

// altered reports whether metadata may have been other bytes before they were made JSON for the batch.
func altered(o *client.Object) bool {
	if o == nil {
		return false
	}
	for _, v := range o.Values {
		for _, value := range v.Meta {
			if strings.Contains(value, "\uFFFD") {
				return true
			}
		}
		for _, values := range v.Extra {
			if strings.Contains(strings.Join(values, ""), "\uFFFD") {
				return true
			}
		}
	}
	return false
}

// resize chooses the size of the next pages by the objects of this one.
func (e *Exporter) resize(p *page) {
	size := 1
	for _, o := range p.objects {
		if o != nil {
			for _, v := range o.Values {
				size += len(v.Body)
			}
		}
	}
	fits := pageBytes * len(p.keys) / size
	e.pageSize.Store(int64(max(1, min(fits, maxPage, len(p.keys)+len(p.keys)/2+1))))
}

// write writes a page up to the first key that could not be read. An object that lines cannot have is
// left out and counted.
func (e *Exporter) write(p *page) error {
	for i, key := range p.keys {
		if err := p.errs[i]; err != nil {
			return err
		}
		r := recordfile.Record{Key: key}
		if o := p.objects[i]; o != nil {
			r.Context = o.Context
			r.Values = slices.DeleteFunc(o.Values, func(v client.Value) bool { return v.Deleted })
		}
		if len(r.Values) == 0 {
			continue
		}
		err := e.Out.Write(r)
		if flaw, ok := errors.AsType[*recordfile.Error](err); ok {
			e.failed++
			e.flaw = cmp.Or(e.flaw, error(flaw))
			continue
		}
		if err != nil {
			return err
		}
		e.wrote(r)
	}
	return nil
}

func (e *Exporter) wrote(r recordfile.Record) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.done.Keys++
	e.done.Last = r.Key
	if len(r.Values) > 1 {
		e.done.Siblings++
	}
}

// Progress returns how far the export has come.
func (e *Exporter) Progress() Exported {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.done
}
