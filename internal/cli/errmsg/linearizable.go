package errmsg

import (
	"errors"
	"fmt"
	"strings"

	"cartwheel/client"
)

// describeLinearizable describes a failed write in a consistent bucket type. ok is false for any other error.
func describeLinearizable(err error) (m Message, ok bool) {
	if e, ok := errors.AsType[*client.ConditionError](err); ok {
		m.Problem = "the condition failed, so nothing was written: the key has no value"
		if e.Version != 0 {
			m.Problem = fmt.Sprintf("the condition failed, so nothing was written: the key has version %d", e.Version)
		}
		if e.Err != nil { // The node's further lines say what it knows about earlier attempts.
			m.Details = strings.Split(e.Err.Message, "\n")[1:]
		}
		return m, true
	}
	e, ok := errors.AsType[*client.IndeterminateError](err)
	if !ok || !e.Linearizable {
		return m, false
	}
	m = Message{Problem: "the outcome of the write is unknown, and it may still take effect", Advice: `check "cartwheel status"`}
	if w, ok := errors.AsType[writeError](err); ok {
		m.Advice = w.retryAdvice()
	}
	if q, ok := errors.AsType[*client.QuorumError](e.Err); !ok {
		m.Details = []string{Cause(e.Err)}
	} else if _, causes, _ := strings.Cut(q.Message, "\n"); causes != "" { // The first line describes only one attempt.
		m.Details = strings.Split(causes, "\n")
	}
	return m, true
}
