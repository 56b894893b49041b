package bulk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/client"
	"cartwheel/internal/tools/job"
)

const (
	// defaultListPatience applies if retries are disabled, because no list sends data at once.
	defaultListPatience = time.Minute
	minListPatience     = 100 * time.Millisecond
)

// errSilentList stops the import. It is not transient, because the retry period has already passed.
var errSilentList = errors.New("a list from Riak has fallen silent, and a Riak node seems to be down")

// listWatch reads one list, and applies the rule of listSilence. A repeat runs alongside the first
// request, which may only be slow, and the request that ends first supplies the result.
type listWatch struct {
	// request sends one request for the list, and calls onData whenever bytes arrive.
	request    func(ctx context.Context, onData func(), visit func(string) error) error
	findOutage func(ctx context.Context) error
	patience   time.Duration

	hasData atomic.Bool // since the previous check
	running sync.WaitGroup
	cancel  context.CancelFunc

	finished sync.Once
	err      error
	repeated *keySpool // the names of the repeat, if the repeat has ended first
}

// listWithRetries calls visit for each name in one of Riak's lists, as Riak.listNames does. It calls
// begin before the names of each attempt. Only the last attempt can be complete.
func (m *Importer) listWithRetries(ctx context.Context, bucket client.Bucket, begin func(), visit func(string) error) error {
	probed := bucket
	if bucket.Name == "" {
		probed = m.anyBucket()
	}

	defer m.Update(func(p *job.Progress) { p.Retrying = nil })
	return m.retryTransient(ctx, func() error {
		w := listWatch{
			request: func(ctx context.Context, onData func(), visit func(string) error) error {
				return m.From.listNames(ctx, bucket, onData, visit)
			},
			findOutage: func(ctx context.Context) error {
				err := m.From.findOutage(ctx, probed)
				m.Update(func(p *job.Progress) { p.Retrying = err })
				return err
			},
			patience: max(cmp.Or(m.RetryFor, defaultListPatience), minListPatience),
		}
		return w.run(ctx, begin, visit)
	})
}

// run reads the list. It never calls begin and visit concurrently.
func (w *listWatch) run(ctx context.Context, begin func(), visit func(string) error) error {
	ctx, w.cancel = context.WithCancel(ctx)
	w.running.Go(func() { w.checkPeriodically(ctx) })

	begin()
	w.finish(nil, w.request(ctx, w.noteData, visit))
	w.running.Wait()
	if w.repeated == nil {
		return w.err
	}

	defer w.repeated.file.Close()
	begin()
	return cmp.Or(w.repeated.eachKey(visit), w.err)
}

func (w *listWatch) noteData() { w.hasData.Store(true) }

// finish sets the result and cancels all requests. Only its first call has an effect.
func (w *listWatch) finish(repeated *keySpool, err error) (isFirst bool) {
	w.finished.Do(func() {
		isFirst = true
		w.repeated = repeated
		w.err = err
		w.cancel()
	})
	return isFirst
}

// checkPeriodically checks the list until ctx ends.
func (w *listWatch) checkPeriodically(ctx context.Context) {
	// The first check after the last data does not count as silent.
	ticker := time.NewTicker(w.patience / (silentChecks + 1))
	defer ticker.Stop()

	var silence listSilence
	cancelRepeat := func() {}
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}

		check, outage := w.check(ctx)
		var action listAction
		silence, action = silence.after(check)
		switch action {
		case repeatList:
			cancelRepeat()
			cancelRepeat = w.startRepeat(ctx)
		case giveUpList:
			w.finish(nil, fmt.Errorf("%w (%s)", errSilentList, outage.Error()))
		}
	}
}

// check asks Riak about its health if the list has sent no data. The error explains silentInOutage.
func (w *listWatch) check(ctx context.Context) (listCheck, error) {
	if w.hasData.Swap(false) {
		return listAdvances, nil
	}
	if err := w.findOutage(ctx); err != nil {
		return silentInOutage, err
	}
	return silentAndHealthy, nil
}

// startRepeat requests the list again, and returns a function that abandons this request.
func (w *listWatch) startRepeat(ctx context.Context) context.CancelFunc {
	ctx, cancel := context.WithCancel(ctx)
	w.running.Go(func() {
		names, err := newKeySpool()
		if err != nil {
			w.finish(nil, err)
			return
		}

		err = w.request(ctx, w.noteData, names.add)
		isAbandoned := ctx.Err() != nil
		if isAbandoned || !w.finish(names, err) {
			_ = names.file.Close() // These names are not needed.
		}
	})
	return cancel
}
