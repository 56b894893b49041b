//go:build go1.27

package httpserver

import "net/http"

// allowAnyHeaderCount lifts net/http's default limit of 500 header lines, because a client may send
// each index term in its own line. MaxHeaderBytes and the header budget bound the memory.
func allowAnyHeaderCount(s *http.Server) { s.MaxHeaderValueCount = s.MaxHeaderBytes }
