package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/server/auth"
)

func TestTokensReloadWithoutRestart(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		token, secret, err := auth.NewToken("shop", auth.Write)
		must(t, err)
		shop := []string{"Authorization", "Bearer " + secret, "X-Forwarded-Proto", "https", "Content-Type", "text/plain"}
		nodes := env.startCluster(2)
		a, b := nodes[0], nodes[1]
		doc := newSpecChecker(t, a.want(200, "GET", "/openapi.yaml", "").body)
		file := func(m *testNode) string { return filepath.Join(env.dir, m.cfg.Name+".yaml") }
		set := func(mode auth.Mode) {
			for _, m := range nodes {
				cfg := m.cfg
				cfg.Tokens, cfg.Auth = file(m), mode
				must(t, m.Reload(cfg))
			}
		}
		wantStatusText := func(words string) {
			t.Helper()
			time.Sleep(2*filePollInterval + time.Second)
			got := a.want(200, "GET", "/cluster", "", shop...)
			if doc.check("GET", "/cluster", got); !strings.Contains(got.body, words) {
				t.Errorf("/cluster lacks %s: %s", words, got.body)
			}
		}
		must(t, auth.Add(file(a), token))
		must(t, auth.Add(file(b), token))
		set(auth.Observe)
		b.put("k", "v")
		wantStatusText(`"address":"10.0.9.9","why":"no token","requests":1`)

		set("")
		b.want(401, "GET", "/stats", "")
		b.want(204, "PUT", "/riak/hushed/hushed", "v", shop...)
		b.want(204, "DELETE", "/riak/hushed/hushed", "", shop...)

		must(t, os.WriteFile(file(b), []byte("- name: shop\n  role: wirte\n"), 0o600))
		wantStatusText("n2.yaml: line 2")
		if n := strings.Count(env.logs.String(), "wirte"); n != 1 {
			t.Errorf("the typo is logged %d times", n)
		}
		if !strings.Contains(b.want(200, "GET", "/metrics", "", shop...).body, "\ncartwheel_tokens_reload_failing 1") {
			t.Error("the metrics lack the failure")
		}

		// If the default tokens file has been deleted, the reloaded settings name no tokens file.
		must(t, os.Remove(file(b)))
		if b.Reload(b.cfg) == nil {
			t.Error("a reload with a missing tokens file succeeded")
		}
		b.want(401, "GET", "/stats", "")
		b.want(200, "GET", "/stats", "", shop...)

		must(t, os.WriteFile(file(b), []byte("[]"), 0o600))
		wantStatusText("the tokens files differ between n1")
		b.want(401, "GET", "/stats", "", shop...)

		for _, path := range strings.Fields("/metrics /stats /cluster /cluster/nodes /cluster/history /cluster/tombstones /cluster/scrub") {
			got := a.want(200, "GET", path, "", shop...).body
			if strings.Contains(got, "hushed") || strings.Contains(got+env.logs.String(), secret) {
				t.Errorf("%s or the log leaks a secret: %s", path, got)
			}
		}
		set(auth.Off)
		b.get("k", "v")
	})
}

func TestInvalidAuthSettingsPreventStart(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		must(t, os.Symlink("gone", filepath.Join(env.dir, auth.FileName)))
		for words, change := range map[string]func(*Config){
			"tokens.yaml: no such file": func(c *Config) { c.Tokens = Config{Certs: env.dir}.WithDefaults().Tokens },
			"--tokens FILE":             func(c *Config) { c.Auth = auth.Require },
			"off, observe or require":   func(c *Config) { c.Auth = "on" },
			"audit log":                 func(c *Config) { c.AuditLog = env.dir },
		} {
			cfg := env.config("n1", 1, 1)
			change(&cfg)
			if _, err := New(cfg); err == nil || !strings.Contains(err.Error(), words) {
				t.Errorf("%s: %v", words, err)
			}
		}
	})
}
