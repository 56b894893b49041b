package datacmd

import (
	"errors"
	"io"
	"time"

	"cartwheel/client"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/output"
)

// outageReminderInterval is the minimum time between two messages about the same outage.
const outageReminderInterval = 30 * time.Second

// outageReporter tells the user of "watch" that the feed is interrupted, that the command is still trying to reconnect,
// and that the feed continues.
type outageReporter struct {
	out                   io.Writer
	startedAt, reportedAt time.Time // startedAt is zero while the feed works
}

// failed records a failure after which the client tries again.
func (r *outageReporter) failed(err error, now time.Time) {
	reason := errmsg.Brief(err)
	if e, ok := errors.AsType[*client.QuorumError](err); ok { // A feed's 503 has many causes other than a missed quorum.
		reason = errmsg.Plain(errors.New(e.Message))
	}
	switch {
	case r.startedAt.IsZero():
		r.startedAt, r.reportedAt = now, now
		output.Warn(r.out, "cartwheel: the feed was interrupted, and will continue from its last cursor: %s", reason)
	case now.Sub(r.reportedAt) >= outageReminderInterval:
		r.reportedAt = now
		output.Warn(r.out, "cartwheel: still trying to reconnect after %v: %s", now.Sub(r.startedAt).Round(time.Second), reason)
	}
}

// end records that the feed has delivered a change, or has caught up.
func (r *outageReporter) end() {
	if !r.startedAt.IsZero() {
		r.startedAt = time.Time{}
		output.Warn(r.out, "cartwheel: the feed continues")
	}
}
