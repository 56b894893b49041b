// Package httpserver lies between the network and an HTTP interface. It bounds how many connections there are and how
// long each may take ([New], [Listener]). It also refuses requests that a foreign web page makes through somebody's
// browser ([Guard]). One port takes connections with and without TLS (tls.go).
//
// # How connections save work
//
// For each request net/http calls its connection like this, as of Go 1.26 (TestNetHTTP fails when a release of Go
// does otherwise):
//
//	SetReadDeadline(header time)
//	SetReadDeadline(read time)
//	SetWriteDeadline(write time)
//	SetReadDeadline(none)          the handler begins, and beside it, on a goroutine of its own,
//	    Read(1 byte)               a watch: it ends when the client goes away, or sends its next request
//	Write(answer)
//	SetReadDeadline(long ago)      ends the watch
//	SetReadDeadline(none)
//	SetWriteDeadline(none)
//	SetReadDeadline(idle time)
//	Read(4096 bytes)               the next request
//
// Each line is work for the kernel or for Go's poller, and nearly all requests end before it matters. So a connection of
// [Listener] gives the socket a deadline only when a read or write has to wait (deadline.go). A watch leaves the socket
// alone until its request has taken a while (watch.go).
//
// This relies on two things. A deadline in the past ends a read, as net.Conn promises. And a read into a single byte
// without a deadline is a watch. If a release of Go used such a read for something else, the read would come up to 100 ms
// late, and lose nothing.
package httpserver
