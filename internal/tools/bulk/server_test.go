package bulk

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"cartwheel/internal/testkit/longtest"
)

// startServer serves requests on a socket until the test ends.
func startServer(t *testing.T, handler http.Handler) *httptest.Server {
	t.Helper()
	longtest.LeaveToCheck(t, "its requests time out in real time")

	srv := httptest.NewServer(handler)
	t.Cleanup(srv.Close)
	return srv
}
