package httpserver

import (
	"testing"
	"time"
)

func atMillisecond(ms int64) time.Time { return time.UnixMilli(ms) }

func TestClassifyClose(t *testing.T) {
	plain := func(data, read, closed int64) closeFacts {
		return closeFacts{dataAt: atMillisecond(data), readAt: atMillisecond(read), closedAt: atMillisecond(closed)}
	}
	encrypted := func(data, read, closed int64) closeFacts {
		f := plain(data, read, closed)
		f.isEncrypted = true
		return f
	}
	knownAs := func(known closeKind, f closeFacts) closeFacts {
		f.known = known
		return f
	}
	closedByBoth := plain(0, 0, 1)
	closedByBoth.isClosedByNode = true

	for name, test := range map[string]struct {
		facts closeFacts
		want  closeKind
	}{
		"an open connection":                   {closeFacts{}, notClosed},
		"a close by the node":                  {closeFacts{isClosedByNode: true}, closedLater},
		"a half-close before the node's close": {closedByBoth, closedPromptly},
		"a close just within the limit":        {plain(0, 0, 249), closedPromptly},
		"a close at the limit":                 {plain(0, 0, 250), closedLater},
		"a half-close that is read late":       {plain(0, 3000, 1), closedPromptly},
		"a half-close whose time has moved":    {knownAs(closedPromptly, plain(0, 0, 2000)), closedPromptly},
		"a half-close that was distrusted":     {knownAs(closedLater, plain(0, 0, 1)), closedLater},
		"TLS, an alert just within the limit":  {encrypted(249, 0, 249), closedPromptly},
		"TLS, an alert at the limit":           {encrypted(250, 0, 250), closedLater},
		"TLS, an alert long before the read":   {encrypted(2000, 3000, 2000), closedLater},
		"TLS, a late close without an alert":   {encrypted(0, 2000, 2000), closedLater},
	} {
		if got := classifyClose(test.facts); got != test.want {
			t.Errorf("%s: the kind is %d, want %d", name, got, test.want)
		}
	}
}

func TestClientHasLeft(t *testing.T) {
	for name, test := range map[string]struct {
		facts clientFacts
		want  bool
	}{
		"an open connection":               {clientFacts{}, false},
		"an open connection after a pause": {clientFacts{mayBeDelayed: true}, false},
		"a late close":                     {clientFacts{close: closedLater}, true},
		"a half-close":                     {clientFacts{close: closedPromptly}, false},
		"a half-close after a pause":       {clientFacts{close: closedPromptly, mayBeDelayed: true}, true},
		"a half-close before a suspend":    {clientFacts{close: closedPromptly, suspendedFor: time.Hour}, false},
		"a suspend":                        {clientFacts{suspendedFor: time.Second}, true},
		"a small step of the clock":        {clientFacts{suspendedFor: time.Second - 1}, false},
	} {
		if got := test.facts.hasLeft(); got != test.want {
			t.Errorf("%s: hasLeft is %v", name, got)
		}
	}
}

func TestResponseMayDisguiseClose(t *testing.T) {
	for name, test := range map[string]struct {
		known          closeKind
		startsResponse bool
		sinceRead      time.Duration
		want           bool
	}{
		"a slow response":       {notClosed, true, 125 * time.Millisecond, true},
		"a fast response":       {notClosed, true, 124 * time.Millisecond, false},
		"the rest of a stream":  {notClosed, false, time.Second, false},
		"a close that is known": {closedPromptly, true, time.Second, false},
	} {
		if got := responseMayDisguiseClose(test.known, test.startsResponse, test.sinceRead); got != test.want {
			t.Errorf("%s: the result is %v", name, got)
		}
	}
}
