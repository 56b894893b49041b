package web

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// deadlineWriter records the deadlines of its connection.
type deadlineWriter struct {
	http.ResponseWriter
	read, write time.Time
}

func (w *deadlineWriter) SetReadDeadline(t time.Time) error {
	w.read = t
	return nil
}

func (w *deadlineWriter) SetWriteDeadline(t time.Time) error {
	w.write = t
	return nil
}

// A handler extends its deadlines as it makes progress, so a revoked request could otherwise keep
// reading and writing for as long as its client likes.
func TestHandlerExtendsItsDeadlinesOnlyUntilItIsRevoked(t *testing.T) {
	const initial, extended = time.Minute, time.Hour

	for name, tc := range map[string]struct {
		body                   string
		isUntracked, isRevoked bool
		read, write            time.Duration
	}{
		"untracked":           {isUntracked: true, read: extended, write: extended},
		"allowed":             {read: extended, write: extended},
		"allowed with a body": {body: "v", read: extended, write: extended},
		"revoked":             {isRevoked: true, read: initial, write: revokedWriteTimeout},
		"revoked with a body": {body: "v", isRevoked: true, read: 0, write: revokedWriteTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := &deadlineWriter{read: time.Now().Add(initial)}
			c := &Context{ResponseWriter: w}
			if !tc.isUntracked {
				request := httptest.NewRequest("POST", "/", strings.NewReader(tc.body))
				c.grant = &grant{c: c, request: request, cancel: func() {}}
			}
			if tc.isRevoked {
				c.grant.revoke(unknownToken)
			}

			c.setReadDeadline(time.Now().Add(extended))
			c.SetWriteTimeout(extended)

			if got := time.Until(w.read); got != tc.read {
				t.Errorf("%s: the request may read for %v, want %v", name, got, tc.read)
			}
			if got := time.Until(w.write); got != tc.write {
				t.Errorf("%s: the request may write for %v, want %v", name, got, tc.write)
			}
		})
	}
}
