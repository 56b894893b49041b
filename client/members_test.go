package client

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// A client with https endpoints uses the member that has TLS and accepts its token. It sends its token only after the member
// has identified itself, and sends no request to the member without TLS.
func TestMemberChecksWithTLS(t *testing.T) {
	var members []RouteMember
	var servers []*httptest.Server
	var plainRequests atomic.Int64
	for _, id := range []string{"secure", "plain", "forbidding"} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Security-Policy", nodeCSP)
			switch hasToken := r.Header.Get("Authorization") == "Bearer secret"; {
			case r.TLS == nil:
				plainRequests.Add(1)
			case hasToken == (r.URL.Path == identityPath):
				t.Errorf("the request for %s has the token: %v", r.URL.Path, hasToken)
			case r.URL.Path == identityPath:
				fmt.Fprintf(w, `{"id":%q}`, id)
			case id == "forbidding":
				w.WriteHeader(http.StatusUnauthorized)
			}
		}))
		server.Config.ErrorLog = log.New(io.Discard, "", 0)
		if id == "plain" {
			server.Start()
		} else {
			server.StartTLS()
		}
		defer server.Close()
		servers, members = append(servers, server), append(members, RouteMember{ID: id, HTTP: server.Listener.Addr().String(), Up: true})
	}
	// The check of a member has a fixed timeout. Virtual time stands still while the client waits for a socket.
	synctest.Test(t, func(t *testing.T) {
		c := NewForSockets(t, Config{Endpoints: []string{servers[0].URL}, Token: "secret", HTTPClient: servers[0].Client()})
		s := newMemberSet(c, members)
		defer s.close()
		s.update(t.Context(), members)
		for i, m := range members {
			if got := s.usable[i].Load(); got != (m.ID == "secure") {
				t.Errorf("the member %q is usable: %v", m.ID, got)
			}
		}
		if n := plainRequests.Load(); n > 0 {
			t.Errorf("the member without TLS received %d requests", n)
		}
	})
}
