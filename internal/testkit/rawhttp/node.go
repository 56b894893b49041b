package rawhttp

import "net/http"

// AsNode makes a test double look like a node to the Go client, by adding a header that nodes send with their responses.
func AsNode(h http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; sandbox")
		h(w, r)
	})
}
