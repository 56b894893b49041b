//go:build go1.27

package httpserver

import "net/http"

// allowAnyHeaderCount lifts net/http's default limit of 500 header lines, because a value may have
// more metadata and index entries than that. MaxHeaderBytes and the header budget bound the memory.
func allowAnyHeaderCount(s *http.Server) { s.MaxHeaderValueCount = s.MaxHeaderBytes }
