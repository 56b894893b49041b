// Package httpserver lies between the network and an HTTP interface. It bounds how many connections there are and how
// long each may take ([New], [Listener]). It also refuses requests that a foreign web page makes through somebody's
// browser ([Guard]). One port takes connections with and without TLS (tls.go).
//
// Each connection begins on the lean road (road.go). After its first unusual request it stays with net/http.
//
// Both roads set several deadlines for each request, and nearly all requests end before one matters. So a connection of
// [Listener] gives its socket a deadline only when a read or write has to wait (deadline.go).
package httpserver
