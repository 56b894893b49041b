package config

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPathMistakes(t *testing.T) {
	t.Chdir(t.TempDir())
	for path, want := range map[string]string{
		`"/v"`: "quotes", `'/v'`: "quotes", "“/v”": "quotes", "/v\r": "carriage return", "/v\n": "control", "~/v": "~", "~bob/v": "~",
		"${X}/v": "variable", "/v/$X": "variable", "/v/$(POD)": "variable", "/v # data": "comment", " /v": "space", "/v ": "space",
		"/v/bob's data": "", "v~": "", "~v.csv": "", "/v/c$/#1": "", "/v/données": "", "": "",
	} {
		if err := CheckPath("data", path); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", path, err, want)
		}
	}
	if err := CheckPath("key", "-----BEGIN\nsecret"); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("a pasted key: %v", err)
	}
	for _, name := range []string{"DATA", "CERTS", "HTTP_CERT", "HTTP_KEY", "TOKENS", "AUDIT_LOG", "CONFIG"} {
		_, err := Read(newFlags(), []string{Prefix + name + "=${X}"}, io.Discard)
		if err == nil || !strings.Contains(err.Error(), Prefix+name+": ") || !strings.Contains(err.Error(), "not expanded") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestOddlyNamedDataDirectoryStaysInUse(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, path := range []string{`"/v"`, "v\r", "~/v", "${X}/v"} {
		if err := os.MkdirAll(path, 0o700); err != nil {
			t.Fatal(err)
		}
		cfg, logs := readConfig(t, "name: a", "CARTWHEEL_DATA="+path)
		if cfg.DataDir != path || !strings.Contains(logs, "to keep the data, stop the node, move") {
			t.Errorf("%q: data %q, log %q", path, cfg.DataDir, logs)
		}
		if CheckPath("data", filepath.Join(path, "$OTHER")) == nil {
			t.Errorf("%q: a further mistake below it was accepted", path)
		}
	}
}
