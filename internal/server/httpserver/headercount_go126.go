//go:build !go1.27

package httpserver

import "net/http"

// allowAnyHeaderCount does nothing, because Go 1.26 does not limit the number of header lines.
func allowAnyHeaderCount(*http.Server) {}
