package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"cartwheel/client"
)

// The exit codes of every command.
const (
	exitDone     = 0
	exitFailed   = 1
	exitUsage    = 2
	exitNotFound = 3
	exitSiblings = 4
	exitQuorum   = 5
	exitMending  = 6 // not all is well, and the cluster sees to it: "status --check"
	exitPartial  = 7 // the backup that was written or restored has gaps
)

// usageError is a command line that makes no sense.
type usageError struct{ error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// codeError ends the command with a code although there is nothing left to say.
type codeError int

func (e codeError) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// writeError is a failed write, which its request id makes safe to repeat.
type writeError struct {
	error
	requestID string
}

func (e writeError) Unwrap() error { return e.error }

// advisedError is a missed quorum with its own advice, because repeating the command unchanged is not the best way out.
type advisedError struct {
	error
	advice string
}

func (e advisedError) Unwrap() error { return e.error }

// again says how to repeat the write.
func (e writeError) again() string { return "retry safely with --request-id " + e.requestID }

// report says on w what went wrong and what to do, in one sentence and the nodes' own reasons below it, and
// returns the exit code.
func report(w io.Writer, err error) int {
	if err == nil {
		return exitDone
	}
	if code, ok := errors.AsType[codeError](err); ok {
		return int(code)
	}
	warn(w, "cartwheel: %s", sentence(err))
	if _, ok := errors.AsType[usageError](err); ok || refusedUnsent(err) {
		return exitUsage
	}
	if errors.Is(err, client.ErrNotFound) {
		return exitNotFound
	}
	if e, ok := errors.AsType[*client.QuorumError](err); ok && !errors.Is(e, client.ErrNotReady) {
		return exitQuorum
	}
	if e, ok := errors.AsType[*client.ListError](err); ok && e.Err == nil && !errors.Is(e, client.ErrNotReady) {
		return exitQuorum // too few nodes for the whole list
	}
	return exitFailed
}

// errorMessage is the description of an error for a user.
type errorMessage struct {
	problem string   // what happened
	advice  string   // what to do next; may be empty
	details []string // further lines from the node, such as why individual replicas failed
}

// String returns the problem and the advice on one line, followed by the details on indented lines.
func (m errorMessage) String() string {
	first := m.problem
	if m.advice != "" {
		first += "; " + m.advice
	}
	return strings.Join(append([]string{first}, m.details...), "\n  ")
}

// sentence returns the full description of an error, including what to do next.
func sentence(err error) string { return escapeControls(describe(err).String()) }

// brief returns what went wrong, without details or advice.
func brief(err error) string { return escapeControls(describe(err).problem) }

// describe chooses the message for an error by its type.
func describe(err error) errorMessage {
	if e, ok := errors.AsType[*client.NotFoundError](err); ok {
		if e.Receipt.Expired > 0 {
			return errorMessage{problem: e.Key.String() + " has expired"}
		}
		if e.Deleted {
			return errorMessage{problem: e.Key.String() + " was deleted"}
		}
		return errorMessage{problem: e.Key.String() + " was not found"}
	}
	if errors.Is(err, client.ErrNotNode) {
		return describeNotNode(err)
	}
	// This comes first because it may wrap the response of a node that is unaware of the earlier attempt.
	if e, ok := errors.AsType[*client.IndeterminateError](err); ok {
		m := errorMessage{
			problem: fmt.Sprintf("a write attempt got no response (%s), so the write may or may not have been stored", cause(e.Err)),
			advice:  "read the key before writing again",
		}
		if w, ok := errors.AsType[writeError](err); ok {
			m.advice = w.again()
		}
		return m
	}
	if e, ok := errors.AsType[*client.QuorumError](err); ok {
		return describeQuorum(e, err)
	}
	if e, ok := errors.AsType[*client.ListError](err); ok && (e.Names > 0 || !client.Denied(err)) {
		return describeList(e)
	}
	if e, ok := errors.AsType[*client.StatusError](err); ok {
		return describeStatus(e)
	}
	if errors.Is(err, context.Canceled) {
		return errorMessage{problem: "interrupted"}
	}
	if errors.Is(err, client.ErrSilent) && errors.Is(err, client.ErrUnreachable) {
		return describeUnreachable(err, "the node may be hung, paused or cut off by the network, so try other nodes")
	}
	if m, ok := describeTLS(err, time.Now()); ok {
		return m
	}
	if errors.Is(err, client.ErrUnreachable) && speaksNoHTTP(err) {
		return describeUnreachable(err, "specify the --http address of a running node, not its --peer address,")
	}
	if errors.Is(err, client.ErrUnreachable) {
		return describeUnreachable(err, `start a cluster with "cartwheel dev", or specify a running node`)
	}
	return errorMessage{problem: withoutSentinel(plain(err), client.ErrBadRequest)}
}

// describeNotNode describes a response from something other than a node.
func describeNotNode(err error) errorMessage {
	m := errorMessage{
		problem: withoutSentinel(cause(err), client.ErrUnreachable),
		advice:  "check the address in --endpoint or " + endpointVariable + ", and any proxy in between",
	}
	if e, ok := errors.AsType[*client.IndeterminateError](err); ok {
		m.problem = withoutSentinel(cause(e.Err), client.ErrUnreachable) + ", so the write is not confirmed"
		if w, ok := errors.AsType[writeError](err); ok {
			m.advice += ", then " + w.again()
		}
	}
	return m
}

// describeUnreachable completes advice with the ways to choose an endpoint.
func describeUnreachable(err error, advice string) errorMessage {
	return errorMessage{
		problem: fmt.Sprintf("no node responded (%s)", withoutSentinel(cause(err), client.ErrUnreachable)),
		advice:  advice + " with --endpoint or " + endpointVariable,
	}
}

// refusedUnsent reports whether the client refused what the command line asks for, such as an
// empty name, before it asked a node.
func refusedUnsent(err error) bool {
	_, answered := errors.AsType[*client.StatusError](err)
	return errors.Is(err, client.ErrBadRequest) && !answered
}

// describeQuorum passes on the node's explanation, which includes whether a write may still become visible.
func describeQuorum(e *client.QuorumError, err error) errorMessage {
	if errors.Is(e, client.ErrNotReady) { // the node did not contact any replica, so no quorum was missed
		return errorMessage{problem: plain(errors.New(e.Message))}
	}
	first, rest, _ := strings.Cut(e.Message, "\n")
	m := errorMessage{problem: "quorum not reached: " + strings.TrimSuffix(plain(errors.New(first)), "."), advice: retryAdvice(e.RetryAfter)}
	for line := range strings.Lines(rest) {
		m.details = append(m.details, plain(errors.New(strings.TrimSuffix(line, "\n"))))
	}
	if a, ok := errors.AsType[advisedError](err); ok {
		m.advice = `check "cartwheel status", or ` + a.advice
	} else if w, ok := errors.AsType[writeError](err); ok {
		m.advice = `check "cartwheel status", or ` + w.again()
	}
	return m
}

// retryAdvice suggests a retry after the delay that the node asked for, which is 0 if it did not ask for one.
func retryAdvice(after time.Duration) string {
	if after > 0 {
		return fmt.Sprintf(`try again in %v, or check "cartwheel status"`, after)
	}
	return `try again, or check "cartwheel status"`
}

// describeList says how many names were listed, and why the list stopped.
func describeList(e *client.ListError) errorMessage {
	why, advice := plain(errors.New(e.Message)), retryAdvice(e.RetryAfter)
	if errors.Is(e, client.ErrNotReady) {
		return errorMessage{problem: why}
	}
	if errors.Is(e, client.ErrServerTimeout) || errors.Is(e.Err, context.DeadlineExceeded) {
		why, advice = "the request timed out", "increase --timeout"
	}
	if e.Names == 0 {
		return errorMessage{problem: "the list is incomplete: " + why, advice: advice}
	}
	return errorMessage{problem: fmt.Sprintf("the list is incomplete after %s: %s", plural(e.Names, "name"), why), advice: advice}
}

func describeStatus(e *client.StatusError) errorMessage {
	text := statusMessage(e)
	if m, ok := describeDenied(e, text); ok {
		return m
	}
	switch {
	case e.Status >= 500:
		return errorMessage{problem: fmt.Sprintf("%s failed with status %d: %s", e.Endpoint, e.Status, text), advice: "see the node's log for details"}
	case e.Status >= 400 && text != http.StatusText(e.Status):
		return errorMessage{problem: "the node rejected the request: " + text}
	}
	return errorMessage{
		problem: fmt.Sprintf("%s responded with status %d: %s", e.Endpoint, e.Status, text),
		advice:  "check that this address is a Cartwheel node",
	}
}

// cause returns the innermost words about why there was no answer, with the address.
func cause(err error) string {
	if u, ok := errors.AsType[*url.Error](err); ok {
		text := u.Err.Error()
		if target, parseErr := url.Parse(u.URL); parseErr == nil && !strings.Contains(text, target.Host) {
			text = target.Host + ": " + text
		}
		return text
	}
	return plain(err)
}

// packageNames matches the names of packages that begin the texts of errors. They help readers of the code, and not users.
// It does not match the same words within a text, as in "another node: " or "/srv/node: ".
var packageNames = regexp.MustCompile(`(^|\n|[:;,] |\()` +
	`(?:(?:bench|check|client|datadir|gossip|membership|node|props|quorum|replica|ring|storage|transport|vclock): )+`)

// plain returns an error's text without the names of the packages it came from, on one line.
func plain(err error) string {
	return strings.NewReplacer("?\n", "? ", "\n", "; ").Replace(packageNames.ReplaceAllString(err.Error(), "$1"))
}
