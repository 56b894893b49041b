package connect

import (
	"os"
	"path/filepath"
	"testing"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/cli/config"
)

func TestTokenFileEncodings(t *testing.T) {
	t.Setenv(config.TokenFileVariable, writeTempFile(t, "third"))
	t.Setenv(config.TokenVariable, "second\r\n")
	for _, text := range []string{"ab", " ab \r\n\r\n", "\ufeffab\n", "\xff\xfea\x00b\x00\r\x00\n\x00", "\xfe\xff\x00a\x00b"} {
		if found, err := (&credentialFiles{token: writeTempFile(t, text)}).read(); err != nil || found.token != "ab" {
			t.Errorf("%q gives %q, %v", text, found.token, err)
		}
	}
	if found, err := new(credentialFiles).read(); err != nil || found.token != "second" {
		t.Errorf("the environment gives %q, %v", found.token, err)
	}
}

func writeTempFile(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// A truncated CA file would work only until the nodes get certificates from the missing CA.
func TestTruncatedCredentialFilesAreRejected(t *testing.T) {
	a, err := certs.NewAuthority("c", certs.Days(9))
	if err != nil {
		t.Fatal(err)
	}
	whole := string(certs.PEM(a.Certificate))
	half := writeTempFile(t, whole+whole[:300])
	for _, files := range []credentialFiles{{ca: half}, {cert: half, key: writeTempFile(t, whole)}} {
		if _, err := files.read(); err == nil || err.Error() != half+" is truncated or corrupt" {
			t.Errorf("%+v: %v", files, err)
		}
	}
	if _, err := (&credentialFiles{ca: writeTempFile(t, "# a comment\r\n"+whole+"\r\n# another\r\n"+whole)}).read(); err != nil {
		t.Error(err)
	}
}
