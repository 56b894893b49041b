package admission_test

import (
	"log/slog"
	"regexp"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/server/admission"
)

var phaseLine = regexp.MustCompile(`msg="admission of (.*)" reason="(.*)" running=`)

// phaseLog collects the changes that a controller logs. The handler serializes the calls of Write.
type phaseLog struct {
	control *admission.Controller
	changes []string
}

func (l *phaseLog) Write(line []byte) (int, error) {
	l.control.Stats() // This call would hang if the controller logged under its lock.

	match := phaseLine.FindStringSubmatch(string(line))
	l.changes = append(l.changes, match[1]+": "+match[2])
	return len(line), nil
}

func TestEachChangeOfPhaseIsLoggedWithItsReason(t *testing.T) {
	for name, c := range map[string]struct {
		load func(*world)
		want []string
	}{
		"a light load": {func(w *world) { w.offer(put, 25, 1) }, nil},
		"an overload": {func(w *world) { w.offer(put, 2*capacity, 3) }, []string{
			"write requests changed from waiting to refusing: clients give up although the limit lowers the latency",
			"write requests changed from refusing to probing: no request has been refused recently",
			"write requests changed from probing to waiting: the demand has stopped growing",
		}},
		"a hot key": {func(w *world) {
			w.offer(job{kind: admission.Write, key: 1, cost: 10 * unitCost, timeout: time.Second}, 100, 6)
		}, []string{
			"write requests for a hot key changed from waiting to refusing: clients give up although the limit lowers the latency",
			"write requests for a hot key changed from refusing to probing: the period of refusals has ended",
			"write requests for a hot key changed from probing to waiting: the demand has stopped growing",
		}},
		"a slow link": {func(w *world) {
			w.setLatency(900 * ms)
			w.offer(cheapPut.withTimeout(800*ms), 200, 8)
		}, []string{
			"write requests changed from waiting to trying: most clients give up",
			"write requests changed from trying to waiting: the limit does not lower the latency",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runWorld(t, 0, func(t *testing.T, w *world) {
				var log phaseLog
				w.control = admission.New(admission.Config{
					RoundTrip: func() time.Duration { return 0 },
					Logger:    slog.New(slog.NewTextHandler(&log, nil)),
				})
				log.control = w.control

				w.offer(put, 25, 1)
				c.load(w)
				w.offer(put, 10, 15)
				w.requests.Wait()

				if !slices.Equal(log.changes, c.want) {
					t.Errorf("the log has %q, want %q", log.changes, c.want)
				}
			})
		})
	}
}
