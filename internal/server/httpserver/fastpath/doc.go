// Package fastpath serves simple HTTP/1.1 requests with less CPU time than net/http, using the same
// handler and producing the same responses. It starts no goroutine and creates no context per
// request, and it reuses its buffers. Package httpserver creates a [Conn] for each new connection.
// Start reading at [Conn.Serve].
//
// The fast path never rejects a request. At the first request that it does not support (see
// request.go), [Conn.Serve] returns the bytes that it has read, and net/http takes over the
// connection. net/http alone therefore handles all input that two parsers could interpret
// differently.
//
// A handler must not retain any part of a request except strings. It must not send 1xx responses or
// trailers, or set Transfer-Encoding. A request's context belongs to its connection, so it is
// cancelled when the client disconnects and not when the handler returns.
package fastpath
