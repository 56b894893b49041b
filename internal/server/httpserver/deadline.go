package httpserver

import (
	"errors"
	"os"
	"time"
)

// deadline is the deadline of a connection's reads, or of its writes. net/http sets it often, and it hardly ever passes.
//
// So the socket keeps an older, earlier deadline. If that passes while a read or write waits, outdated moves it, and the
// call is repeated. conn.mu guards all of it.
type deadline struct {
	want    time.Time             // zero: none
	socket  time.Time             // what the socket has
	waiting int                   // reads, or writes, under way
	set     func(time.Time) error // sets that of the socket
}

// passed needs no clock for the first second of 1970, with which net/http ends the watch of every request.
func (d *deadline) passed() bool {
	return !d.want.IsZero() && (d.want.Unix() <= 1 || time.Until(d.want) <= 0)
}

// change makes t the deadline, also of reads or writes that wait already.
func (d *deadline) change(t time.Time) error {
	d.want = t
	if d.waiting == 0 {
		return nil
	}
	return d.hand()
}

// begin is called before a read or a write waits.
func (d *deadline) begin() error {
	if err := d.hand(); err != nil {
		return err
	}
	d.waiting++
	return nil
}

// hand gives the socket the wanted deadline, unless the socket has an earlier one.
func (d *deadline) hand() error {
	if d.want.IsZero() || !d.socket.IsZero() && !d.want.Before(d.socket) {
		return nil
	}
	return d.move()
}

func (d *deadline) move() error {
	d.socket = d.want
	return d.set(d.want)
}

// outdated reports whether a read or write has failed with err because the socket had an old deadline. It then gives the
// socket the wanted one, and the caller repeats the call.
func (d *deadline) outdated(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) && !d.passed() && d.move() == nil
}
