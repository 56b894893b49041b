package output

import (
	"io"
	"sync"
	"time"

	"github.com/schollz/progressbar/v3"
)

const (
	barInterval  = 200 * time.Millisecond
	LineInterval = 5 * time.Second
)

// ShowProgress shows a progress on w until the returned function is called: by a bar on a terminal,
// otherwise by a line every few seconds.
func ShowProgress[T any](w io.Writer, line func(T), bar func() (show func(T), finish func()), progress func() T) (stop func()) {
	show, finish, interval := line, func() {}, LineInterval
	if IsTerminal(w) {
		show, finish = bar()
		interval = barInterval
	}
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				show(progress())
			case <-done:
				return
			}
		}
	})
	return func() {
		close(done)
		wg.Wait()
		finish()
	}
}

// ShowTextProgress is follow for a progress in words.
func ShowTextProgress(w io.Writer, text func() string) (stop func()) {
	return ShowProgress(w, func(s string) { Warn(w, "%s", s) }, func() (func(string), func()) {
		bar := progressbar.NewOptions64(-1, progressbar.OptionSetWriter(w), progressbar.OptionClearOnFinish(),
			progressbar.OptionSetSpinnerChangeInterval(0)) // or it starts a goroutine of its own
		return bar.Describe, func() { _ = bar.Clear() }
	}, text)
}
