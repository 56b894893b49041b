package node_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/server/auth"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

func TestTokensReloadWithoutRestart(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		token, secret, err := auth.NewToken("shop", auth.Write)
		nodetest.Must(t, err)
		shop := []string{"Authorization", "Bearer " + secret, "X-Forwarded-Proto", "https", "Content-Type", "text/plain"}
		nodes := env.StartCluster(2)
		a, b := nodes[0], nodes[1]
		doc := newSpecChecker(t, a.Want(200, "GET", "/openapi.yaml", "").Body)
		file := func(m *nodetest.Node) string { return filepath.Join(env.Dir, m.Config.Name+".yaml") }
		set := func(mode auth.Mode) {
			for _, m := range nodes {
				cfg := m.Config
				cfg.Tokens, cfg.Auth = file(m), mode
				nodetest.Must(t, m.Reload(cfg))
			}
		}
		wantStatusText := func(words string) {
			t.Helper()
			time.Sleep(2*node.FilePollInterval + time.Second)
			got := a.Want(200, "GET", "/cluster", "", shop...)
			doc.check("GET", "/cluster", got)
			if !strings.Contains(got.Body, words) {
				t.Errorf("/cluster lacks %s: %s", words, got.Body)
			}
		}
		nodetest.Must(t, auth.Add(file(a), token))
		nodetest.Must(t, auth.Add(file(b), token))
		set(auth.Observe)
		b.Put("k", "v")
		wantForeignHostStatus(t, b, http.StatusMisdirectedRequest)
		wantStatusText(`"address":"10.0.9.9","why":"no token","requests":1`)

		set("")
		wantForeignHostStatus(t, b, 0)
		b.Want(401, "GET", "/stats", "")
		b.Want(204, "PUT", "/riak/hushed/hushed", "v", shop...)
		b.Want(204, "DELETE", "/riak/hushed/hushed", "", shop...)

		nodetest.Must(t, os.WriteFile(file(b), []byte("- name: shop\n  role: wirte\n"), 0o600))
		wantStatusText("n2.yaml: line 2")
		if n := strings.Count(env.Logs.String(), "wirte"); n != 1 {
			t.Errorf("the typo is logged %d times", n)
		}
		if !strings.Contains(b.Want(200, "GET", "/metrics", "", shop...).Body, "\ncartwheel_tokens_reload_failing 1") {
			t.Error("the metrics lack the failure")
		}

		// If the default tokens file has been deleted, the reloaded settings name no tokens file.
		nodetest.Must(t, os.Remove(file(b)))
		if b.Reload(b.Config) == nil {
			t.Error("a reload with a missing tokens file succeeded")
		}
		b.Want(401, "GET", "/stats", "")
		b.Want(200, "GET", "/stats", "", shop...)

		nodetest.Must(t, os.WriteFile(file(b), []byte("[]"), 0o600))
		wantStatusText("the tokens files differ between n1")
		b.Want(401, "GET", "/stats", "", shop...)

		for _, path := range strings.Fields("/metrics /stats /cluster /cluster/nodes /cluster/history /cluster/tombstones /cluster/scrub") {
			got := a.Want(200, "GET", path, "", shop...).Body
			if strings.Contains(got, "hushed") || strings.Contains(got+env.Logs.String(), secret) {
				t.Errorf("%s or the log leaks a secret: %s", path, got)
			}
		}
		set(auth.Off)
		b.Get("k", "v")
	})
}

// wantForeignHostStatus checks the guard's status for a browser that uses a host name that the node does not know.
func wantForeignHostStatus(t *testing.T, m *nodetest.Node, want int) {
	t.Helper()
	request := httptest.NewRequest("GET", "http://rebind.example/ping", nil)
	request.Header.Set("Accept-Language", "de")
	guard := m.BrowserGuard()
	if got, _ := guard.Check(request); got != want {
		t.Errorf("the guard returned %d, want %d", got, want)
	}
}

func TestInvalidAuthSettingsPreventStart(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		for words, change := range map[string]func(*node.Config){
			"tokens.yaml: no such file": func(c *node.Config) { newPeerCA(env, certifiedCluster).certify(c); c.Auth = "" },
			"--tokens FILE":             func(c *node.Config) { c.Auth = auth.Require },
			"off, observe or require":   func(c *node.Config) { c.Auth = "on" },
			"audit log":                 func(c *node.Config) { c.AuditLog = env.Dir },
		} {
			cfg := env.Config("n1", 1, 1)
			change(&cfg)
			if _, err := node.New(cfg); err == nil || !strings.Contains(err.Error(), words) {
				t.Errorf("%s: %v", words, err)
			}
		}
	})
}
