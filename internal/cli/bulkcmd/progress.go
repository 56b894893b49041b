package bulkcmd

import "cartwheel/internal/cli/errmsg"

// loadProgress formats the error that a job is retrying.
type loadProgress struct{ Retrying error }

// maxRetryErrorLen limits the characters of an error next to the progress bar, which must fit on
// one line.
const maxRetryErrorLen = 40

const retryPrefix = ", retrying: "

// retrySuffix returns the end of a progress line that names the error being retried, or "" if there
// is none.
func (c loadProgress) retrySuffix() string {
	if c.Retrying == nil {
		return ""
	}
	return retryPrefix + errmsg.Brief(c.Retrying)
}
