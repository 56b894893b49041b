// Package fastpath serves the plainest requests of HTTP/1.1 for less processor time than net/http, with the same handler and
// the same answers. It starts no goroutine and makes no context for a request, and it uses its memory again.
//
// It never refuses a request. At the first one that is not plain (request.go says which are), [Conn.Serve] returns the bytes
// that it has read, and net/http gets the connection. So net/http alone decides about everything that two parsers could read in
// two ways.
//
// A handler must keep nothing of a request but strings. It must not send 1xx answers or trailers, or set Transfer-Encoding. The
// context of a request is that of its connection: it ends when the client goes away, and not with the handler.
package fastpath
