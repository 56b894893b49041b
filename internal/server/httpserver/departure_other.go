//go:build !linux

package httpserver

import (
	"net"
	"time"
)

// socketArrivals finds no close, so on these systems only a read detects that a client has left.
func socketArrivals(net.Conn) (closedAt, dataAt time.Time) { return closedAt, dataAt }
