package datacmd_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/testkit/clitest"
)

func TestSessionFile(t *testing.T) {
	clitest.StartFakeNode(t).Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		token := r.Header.Get("X-Cartwheel-Session")
		w.Header().Set("X-Cartwheel-Session", token+"x")
		w.Header().Set("X-Cartwheel-Receipt", "sent="+token)
		w.WriteHeader(http.StatusNoContent)
		return true
	}
	dir := t.TempDir()
	file, other := filepath.Join(dir, "session"), filepath.Join(dir, "notes")
	if err := os.WriteFile(other, []byte("my notes"), 0o600); err != nil {
		t.Fatal(err)
	}
	run := func(file string) clitest.Result {
		return clitest.Run(t, "", "delete", "b", "k", "-v", "--session", file)
	}
	run(file).Expect(t, "a new session", 0, "sent=new\n")
	if err := os.Chmod(file, 0o640); err != nil {
		t.Fatal(err)
	}
	run(file).Expect(t, "the second command", 0, "sent=newx\n")
	if info, err := os.Stat(file); err != nil || info.Mode() != 0o640 {
		t.Errorf("the session file has lost its mode: %v, %v", info, err)
	}
	saved, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte("\ufeff"+strings.ReplaceAll(string(saved), "\n", "\r\n")+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	run(file).Expect(t, "a byte order mark, CRLF and a blank line", 0, "sent=newxx\n")
	run(other).Expect(t, "a file that is no session", 2, "", "not an exported session")
	run(dir).Expect(t, "a directory", 2, "", "not a regular file")
	run(filepath.Join(dir, "none", "session")).Expect(t, "a missing directory", 2, "", "cannot write the session file")
	if text, err := os.ReadFile(other); err != nil || string(text) != "my notes" {
		t.Errorf("the other file now has %q, %v", text, err)
	}
}
