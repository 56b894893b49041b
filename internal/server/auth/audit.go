package auth

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"
)

const (
	maxRefused    = 100 // clients whose refusals are told apart at one time; see entry for more
	maxFieldBytes = 512 // of what a client has written; the rest is cut off
)

// Event is a line of the audit log.
type Event struct {
	Client
	Time      time.Time
	Method    string
	Target    string // path and query
	RequestID string
	Outcome   string // "allowed", "refused" or "observed"
	Why       string // it was not allowed
	Status    int    // of the answer; if observed, of that which Require would have given
}

type audit struct {
	path                string
	log                 *slog.Logger
	unopened, unwritten trouble
	opened              os.FileInfo // reopen's own

	writing sync.Mutex // guards file
	file    *os.File

	counting sync.Mutex // guards refused
	refused  map[Client]*refusals
}

// refusals are those of a client since its last line.
type refusals struct {
	told  bool
	count int
	last  Event
}

// Acted records what an admin has done. It waits for the file, but not for the disk.
func (g *Gate) Acted(e Event) {
	if g.audits() {
		g.audit.write(e.cut(), 1)
	}
}

// Refused records a client's first refusal at once. Further ones share a line at each Reload, so nobody can fill the disk.
func (g *Gate) Refused(e Event) {
	if e = e.cut(); g.audits() && g.audit.first(e) {
		g.audit.write(e, 1)
	}
}

func (g *Gate) audits() bool { return g.audit.path != "" || g.policy.Load().Mode != Off }

func (e Event) cut() Event {
	for _, text := range [...]*string{&e.Method, &e.Target, &e.RequestID} {
		if len(*text) > maxFieldBytes {
			*text = strings.Clone((*text)[:maxFieldBytes])
		}
	}
	return e
}

func (a *audit) first(e Event) bool {
	a.counting.Lock()
	defer a.counting.Unlock()
	r := entry(a.refused, e.Client, maxRefused)
	if !r.told {
		r.told = true
		return true
	}
	r.count, r.last = r.count+1, e
	return false
}

// flush writes the last refusal of each client with their number, and forgets the clients that had none.
func (a *audit) flush() {
	var due []refusals
	a.counting.Lock()
	for c, r := range a.refused {
		if r.count == 0 {
			delete(a.refused, c)
			continue
		}
		r.last.Client = c // which may stand for many
		due = append(due, *r)
		r.count = 0
	}
	a.counting.Unlock()
	for _, r := range due {
		a.write(r.last, r.count)
	}
}

// write puts a line into the file. If that fails the node's log gets it: a full disk must not keep admins from acting.
func (a *audit) write(e Event, count int) {
	line := slog.NewRecord(e.Time, slog.LevelInfo, "audit", 0)
	line.Add("name", e.Name, "address", e.Address, "method", Redact(e.Method), "target", Redact(e.Target),
		"outcome", e.Outcome, "why", e.Why, "status", e.Status, "count", count, "request_id", Redact(e.RequestID))
	a.writing.Lock()
	defer a.writing.Unlock()
	if a.file != nil {
		err := slog.NewJSONHandler(a.file, nil).Handle(context.Background(), line)
		if a.unwritten.set(err) {
			a.log.Error("cannot write to the audit log; writing audit events to this log instead", "err", err)
		}
		if err == nil {
			return
		}
	}
	_ = a.log.Handler().Handle(context.Background(), line) // whatever the log's level; no place is left for an error
}

// reopen opens the file by its name, which a rotation has given to a new one. If that fails the old one stays in use.
func (a *audit) reopen() error {
	if a.path == "" {
		return nil
	}
	f, err := os.OpenFile(a.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if a.unopened.set(err) {
		a.log.Error("cannot open the audit log", "err", err)
	}
	if err != nil {
		return fmt.Errorf("audit log: %w", err)
	}
	if info, err := f.Stat(); err == nil && !os.SameFile(info, a.opened) {
		a.opened = info
		a.unwritten.set(nil) // that was the trouble of another file
	}
	return a.use(f)
}

func (a *audit) use(f *os.File) (err error) {
	a.writing.Lock()
	defer a.writing.Unlock()
	if a.file != nil {
		err = a.file.Close()
	}
	a.file = f
	return err
}
