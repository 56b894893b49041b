package bench

import "time"

// stageClock measures how much of a configuration's planned time is over. Its stages are the loads
// and the count of stale reads. The time between them, such as for writing the keys of the probes,
// does not count, and neither does the time by which a stage overruns.
type stageClock struct {
	finished time.Duration // the planned length of the earlier stages
	length   time.Duration // the planned length of the current stage
	start    time.Time
}

func (c *stageClock) begin(now time.Time, length time.Duration) {
	*c = stageClock{finished: c.finished + c.length, length: length, start: now}
}

func (c *stageClock) completed(now time.Time) time.Duration {
	return c.finished + min(now.Sub(c.start), c.length)
}

// beginStage starts the next stage of the current configuration, if the run has configurations.
func (r *Run) beginStage(length time.Duration) {
	r.withLock(func() {
		if r.stages != nil {
			r.stages.begin(time.Now(), length)
		}
	})
}
