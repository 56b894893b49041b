package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLocalURL(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "node.yaml"), []byte("http: db:1\ncerts: c\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct{ args, environment, want string }{
		{"", "", "http://127.0.0.1:8098"},
		{"--timeout 5s --http :2", "", "http://127.0.0.1:2"},
		{"--http=[::]:2 --certs c --tls prefer", "", "https://127.0.0.1:2"},
		{"--http [::1]:2 --certs c --tls plain", "", "http://[::1]:2"},
		{"", "CARTWHEEL_CONFIG=node.yaml", "https://db:1"},
		{"--config node.yaml", "CARTWHEEL_HTTP=0.0.0.0:3", "https://127.0.0.1:3"},
		{"--http a:2", "CARTWHEEL_HTTP=b:3 CARTWHEEL_ENDPOINT=http://c:4", "http://a:2"},
	} {
		got, err := LocalURL(strings.Fields(c.args), strings.Fields(c.environment), dir)
		if err != nil || got.String() != c.want {
			t.Errorf("%s serve %s: got %v and the error %v, want %s", c.environment, c.args, got, err, c.want)
		}
	}
}
