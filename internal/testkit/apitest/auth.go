package apitest

import (
	"crypto/tls"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/httpapi"
	"cartwheel/internal/server/auth"
)

// AuthServer is an API with tokens and the bucket types t and u. It also simulates the client's
// address and TLS state.
type AuthServer struct {
	*Cluster
	API        *API
	Secrets    map[string]string // by token name
	Log        strings.Builder
	RemoteAddr string
	TLS        *tls.ConnectionState // ServerName stands for the name in the client certificate
}

// NewAuthServer returns a server with the tokens read, write, admin, other and owner.
func NewAuthServer(t testing.TB, mode auth.Mode, rate int) *AuthServer {
	g := &AuthServer{Cluster: NewCluster(t), Secrets: map[string]string{}, RemoteAddr: "127.0.0.1:9"}
	g.API = g.NewAPI(t)
	for _, name := range []string{"t", "u"} {
		WantResponse(t, Do(g.API, "PUT", "/types/"+name+"/props", `{"props":{}}`, "Content-Type", "application/json"), 204, "")
	}
	s := auth.Settings{Mode: mode, Rate: rate, Tokens: filepath.Join(t.TempDir(), auth.FileName)}
	add := func(name string, role auth.Role, buckets ...string) {
		token, secret, err := auth.NewToken(name, role, buckets...)
		if g.Secrets[name] = secret; err == nil {
			err = auth.Add(s.Tokens, token)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	add("read", auth.Read)
	add("write", auth.Write)
	add("admin", auth.Admin)
	add("other", auth.Admin, "*/c*")
	add("owner", auth.Admin, "t/b", "counters/b", "b")
	gate, err := auth.Open(auth.Config{Settings: s, Logger: slog.New(slog.NewTextHandler(&g.Log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	g.API.Reconfigure(t, func(cfg *httpapi.Config) {
		cfg.Access, cfg.ClientName = gate, func(s *tls.ConnectionState) string { return s.ServerName }
	})
	return g
}

func (g *AuthServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r.RemoteAddr, r.TLS = g.RemoteAddr, g.TLS
	g.API.ServeHTTP(w, r)
}

// DoAs is like Do with the named token, or without a token if the name is "".
func (g *AuthServer) DoAs(tokenName, method, target, body string, headers ...string) *http.Response {
	if tokenName != "" {
		headers = append(headers, "Authorization", "Bearer "+g.Secrets[tokenName])
	}
	return Do(g, method, target, body, headers...)
}
