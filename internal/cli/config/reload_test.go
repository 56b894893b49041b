package config

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"cartwheel/internal/base/certs"
)

func TestReloadRereadsTheFileAndKeepsFlags(t *testing.T) {
	file, f := filepath.Join(t.TempDir(), "node.yaml"), newFlags()
	if err := f.Parse([]string{"--config", file, "--name", "a", "--join", "b:1,c:1"}); err != nil {
		t.Fatal(err)
	}
	environment := []string{"CARTWHEEL_DATA=d"}
	reload := NewReloader(f, environment)
	for line, want := range map[string]certs.Mode{"tls: Prefer": certs.Prefer, "tls: require": certs.Require, "": ""} {
		if err := os.WriteFile(file, []byte("name: z\ncerts: c\n"+line), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Read(f, environment, io.Discard); err != nil {
			t.Fatal(err)
		}
		if c, err := reload(); err != nil || c.TLS != want || c.Name != "a" || c.DataDir != "d" || len(c.Join) != 2 {
			t.Errorf("%q: %+v, %v", line, c, err)
		}
	}
}
