package httpserver

import (
	"errors"
	"os"
	"time"
)

// lazyDeadline is the read or write deadline of a connection. net/http changes deadlines often, but
// they rarely expire.
//
// The socket therefore keeps an older deadline as long as that is earlier than the wanted one. If
// the older deadline interrupts a read or write, renewIfOutdated replaces it and the call is
// retried. conn.mu guards all fields.
type lazyDeadline struct {
	want      time.Time             // the deadline that the caller has set; zero means none
	socket    time.Time             // the deadline that the socket has
	inFlight  int                   // number of reads or writes in progress
	setSocket func(time.Time) error // sets the socket's deadline
}

// hasExpired reports whether the wanted deadline has passed. It avoids reading the clock for a
// deadline in the first second of 1970, which net/http sets after every request to abort its
// background read.
func (d *lazyDeadline) hasExpired() bool {
	return !d.want.IsZero() && (d.want.Unix() <= 1 || time.Until(d.want) <= 0)
}

// update sets the wanted deadline to t. The change also affects reads or writes that are already in
// progress.
func (d *lazyDeadline) update(t time.Time) error {
	d.want = t
	if d.inFlight == 0 {
		return nil
	}
	return d.applyIfEarlier()
}

// startIO counts a read or write as in flight, after making sure that the socket's deadline is not
// later than the wanted one. If it succeeds, the caller must decrement inFlight after the read or
// write.
func (d *lazyDeadline) startIO() error {
	if err := d.applyIfEarlier(); err != nil {
		return err
	}
	d.inFlight++
	return nil
}

// applyIfEarlier sets the wanted deadline on the socket, unless the socket already has one that is
// not later.
func (d *lazyDeadline) applyIfEarlier() error {
	if d.want.IsZero() || !d.socket.IsZero() && !d.want.Before(d.socket) {
		return nil
	}
	return d.applyToSocket()
}

// applyToSocket sets the wanted deadline on the socket.
func (d *lazyDeadline) applyToSocket() error {
	d.socket = d.want
	return d.setSocket(d.want)
}

// renewIfOutdated reports whether a read or write failed with err only because the socket had an
// outdated deadline. In that case it sets the wanted deadline on the socket, and the caller must
// retry.
func (d *lazyDeadline) renewIfOutdated(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) && !d.hasExpired() && d.applyToSocket() == nil
}
