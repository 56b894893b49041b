// Package errmsg turns errors, mostly those of package client, into messages that say what happened and what to do
// next.
package errmsg

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"cartwheel/client"
	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/data/props"
)

// writeError is the error of a failed write, together with the request id that makes a retry safe.
type writeError struct {
	error
	requestID string
}

// WithRequestID attaches the request id of a failed write to its error, so that the message can say how to retry safely.
func WithRequestID(err error, requestID string) error { return writeError{err, requestID} }

func (e writeError) Unwrap() error { return e.error }

// advisedError is a quorum error with specific advice, for cases in which an unchanged retry is not
// the best remedy.
type advisedError struct {
	error
	advice string
}

// WithAdvice replaces the advice to retry in the message for a quorum error.
func WithAdvice(err error, advice string) error { return advisedError{err, advice} }

func (e advisedError) Unwrap() error { return e.error }

// retryAdvice tells the user how to retry the write safely.
func (e writeError) retryAdvice() string { return "retry safely with --request-id " + e.requestID }

// Message is the description of an error for a user.
type Message struct {
	Problem string   // what happened
	Advice  string   // what to do next; may be empty
	Details []string // further lines from the node, such as why individual replicas failed
}

// String returns the problem and the advice on one line, followed by the details on indented lines.
func (m Message) String() string {
	first := m.Problem
	if m.Advice != "" {
		first += "; " + m.Advice
	}
	return strings.Join(append([]string{first}, m.Details...), "\n  ")
}

// Full returns the full description of an error, including what to do next.
func Full(err error) string { return output.EscapeControls(describe(err).String()) }

// Brief returns what went wrong, without details or advice.
func Brief(err error) string { return output.EscapeControls(describe(err).Problem) }

// describe returns the message for an error. The message always mentions a change that may still take effect.
func describe(err error) Message {
	m := describeByType(err)

	note := client.ErrChangeUnconfirmed.Error()
	isMentioned := strings.Contains(m.String(), note) || strings.Contains(m.String(), props.ErrUnconfirmed.Error())
	if errors.Is(err, client.ErrChangeUnconfirmed) && !isMentioned {
		m.Problem += "; " + note
	}
	return m
}

// describeByType chooses the message for an error by its type.
func describeByType(err error) Message {
	if e, ok := errors.AsType[*client.NotFoundError](err); ok {
		if e.Receipt.Expired > 0 {
			return Message{Problem: e.Key.String() + " has expired"}
		}
		if e.Deleted {
			return Message{Problem: e.Key.String() + " was deleted"}
		}
		return Message{Problem: e.Key.String() + " was not found"}
	}
	if e, ok := errors.AsType[*client.IndeterminateError](err); ok && e.Forgotten {
		return Message{
			Problem: "the outcome of the write is unknown, because the key no longer remembers whether an earlier attempt was applied",
			Advice:  "read the key before writing again",
		}
	}
	if m, ok := describeLinearizable(err); ok {
		return m
	}
	if errors.Is(err, client.ErrNotNode) {
		return DescribeNotNode(err)
	}
	// This comes first because it may wrap the response of a node that is unaware of the earlier attempt.
	if e, ok := errors.AsType[*client.IndeterminateError](err); ok {
		m := Message{
			Problem: fmt.Sprintf("a write attempt got no response (%s), so the write may or may not have been stored", Cause(e.Err)),
			Advice:  "read the key before writing again",
		}
		if w, ok := errors.AsType[writeError](err); ok {
			m.Advice = w.retryAdvice()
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
		return Message{Problem: "interrupted"}
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return describeLookup(err)
	}
	if errors.Is(err, client.ErrSilent) && errors.Is(err, client.ErrUnreachable) {
		return describeUnreachable(err, "the node may be hung, paused or cut off by the network, so try other nodes")
	}
	if m, ok := describeTLS(err, time.Now()); ok {
		return m
	}
	if errors.Is(err, client.ErrUnreachable) && isNonHTTPResponse(err) {
		return describeUnreachable(err, "specify the --http address of a running node, not its --peer address,")
	}
	if errors.Is(err, client.ErrUnreachable) {
		return describeUnreachable(err, `start a cluster with "cartwheel dev", or specify a running node`)
	}
	return Message{Problem: withoutSentinel(Plain(err), client.ErrBadRequest)}
}

// describeLookup describes an error that a DNS lookup has caused.
func describeLookup(err error) Message {
	const advice = "the DNS lookup failed, so check the host name and the name servers, or specify an IP address"
	if errors.Is(err, client.ErrUnreachable) {
		return describeUnreachable(err, advice)
	}
	return Message{Problem: Plain(err), Advice: advice}
}

// DescribeNotNode describes a response from something other than a node.
func DescribeNotNode(err error) Message {
	m := Message{
		Problem: withoutSentinel(Cause(err), client.ErrUnreachable),
		Advice:  "check the address in --endpoint or " + config.EndpointVariable + ", and any proxy in between",
	}
	if e, ok := errors.AsType[*client.IndeterminateError](err); ok {
		m.Problem = withoutSentinel(Cause(e.Err), client.ErrUnreachable) + ", so the write is not confirmed"
		if w, ok := errors.AsType[writeError](err); ok {
			m.Advice += ", then " + w.retryAdvice()
		}
	}
	return m
}

// describeUnreachable returns the message that no node responded. Its advice is the given text,
// followed by "with --endpoint or CARTWHEEL_ENDPOINT".
func describeUnreachable(err error, advice string) Message {
	return Message{
		Problem: fmt.Sprintf("no node responded (%s)", withoutSentinel(Cause(err), client.ErrUnreachable)),
		Advice:  advice + " with --endpoint or " + config.EndpointVariable,
	}
}

// describeQuorum describes the quorum error e with the node's explanation, which says whether a
// write may still become visible. err is the whole error chain, which may carry advice or a request
// id.
func describeQuorum(e *client.QuorumError, err error) Message {
	if errors.Is(e, client.ErrNotReady) { // the node did not contact any replica, so no quorum was missed
		return Message{Problem: Plain(errors.New(e.Message))}
	}
	first, rest, _ := strings.Cut(splitSentences(e.Message), "\n")
	m := Message{Problem: strings.TrimSuffix(Plain(errors.New(first)), "."), Advice: retryAdvice(e.RetryAfter)}
	if strings.HasPrefix(first, e.Requirement+"-value") { // Riak's wording does not mention the quorum.
		m.Problem = "quorum not reached: " + m.Problem
	}
	for line := range strings.Lines(rest) {
		line = strings.TrimSuffix(line, "\n")
		if strings.HasPrefix(line, "Because: ") {
			line = strings.TrimSuffix(line, ".")
		}
		m.Details = append(m.Details, Plain(errors.New(line)))
	}
	if a, ok := errors.AsType[advisedError](err); ok {
		m.Advice = `check "cartwheel status", or ` + a.advice
	} else if w, ok := errors.AsType[writeError](err); ok {
		m.Advice = `check "cartwheel status", or ` + w.retryAdvice()
	}
	return m
}

// sentenceEnd matches the space between two sentences.
var sentenceEnd = regexp.MustCompile(`\. ([A-Z])`)

// splitSentences puts each sentence of a message on a line of its own. On /v1 paths, a node sends them as one line.
func splitSentences(message string) string {
	if strings.Contains(message, "\n") {
		return message
	}
	return sentenceEnd.ReplaceAllString(message, ".\n$1")
}

// retryAdvice suggests a retry after the delay that the node asked for, which is 0 if it did not ask for one.
func retryAdvice(after time.Duration) string {
	if after > 0 {
		return fmt.Sprintf(`try again in %v, or check "cartwheel status"`, after)
	}
	return `try again, or check "cartwheel status"`
}

// describeList says how many names were listed, and why the list stopped.
func describeList(e *client.ListError) Message {
	reason, advice := Plain(errors.New(e.Message)), retryAdvice(e.RetryAfter)
	if errors.Is(e, client.ErrNotReady) {
		return Message{Problem: reason}
	}
	if errors.Is(e, client.ErrServerTimeout) || errors.Is(e.Err, context.DeadlineExceeded) {
		reason, advice = "the request timed out", "increase --timeout"
	}
	if e.Names == 0 {
		return Message{Problem: "the list is incomplete: " + reason, Advice: advice}
	}
	return Message{Problem: fmt.Sprintf("the list is incomplete after %s: %s", output.Plural(e.Names, "name"), reason), Advice: advice}
}

// describeStatus describes an error response as a denial of access, a failure of the node, a
// rejected request, or a sign that the server is not a node.
func describeStatus(e *client.StatusError) Message {
	text := StatusMessage(e)
	if m, ok := describeDenied(e, text); ok && e.Code != "wrong_data_type" { // As in Riak, a missing data type has the status 403.
		return m
	}
	switch {
	case e.Status >= 500:
		return Message{Problem: fmt.Sprintf("%s failed with status %d: %s", e.Endpoint, e.Status, text), Advice: "see the node's log for details"}
	case e.Status >= 400 && text != http.StatusText(e.Status):
		return Message{Problem: "the node rejected the request: " + text}
	}
	return Message{
		Problem: fmt.Sprintf("%s responded with status %d: %s", e.Endpoint, e.Status, text),
		Advice:  "check that this address is a Cartwheel node",
	}
}

// Cause returns the underlying reason why an HTTP request got no response, including the address.
// For other errors it is the same as Plain.
func Cause(err error) string {
	if u, ok := errors.AsType[*url.Error](err); ok {
		text := u.Err.Error()
		if target, parseErr := url.Parse(u.URL); parseErr == nil && !strings.Contains(text, target.Host) {
			text = target.Host + ": " + text
		}
		return text
	}
	return Plain(err)
}

// packageNames matches the package prefixes of error texts, which help developers but not users. It
// does not match the same words elsewhere in a text, as in "another node: " or "/srv/node: ".
var packageNames = regexp.MustCompile(`(^|\n|[:;,] |\()` +
	`(?:(?:bench|check|client|datadir|gossip|membership|node|props|quorum|replica|ring|storage|transport|vclock): )+`)

// Plain returns an error's text on one line and without package prefixes such as "storage: ".
// It also adapts a node's advice about partial results to the commands.
func Plain(err error) string {
	return plainWording.Replace(packageNames.ReplaceAllString(err.Error(), "$1"))
}

var plainWording = strings.NewReplacer(
	"?\n", "? ",
	"\n", "; ",
	"; add partial=true to accept that", "", // The commands that list keys choose this parameter themselves.
	"; ask for partial results", "; pass --partial",
)
