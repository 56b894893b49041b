package install

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// bashIn runs a script that must succeed, and returns its standard output. The script finds the binary in its PATH and the
// repository in $REPO.
func bashIn(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	e2e.RequireTools(t, "bash")
	ctx, cancel := context.WithTimeout(context.Background(), 3*e2e.LongTimeout) // some build all anew
	defer cancel()
	var stderr e2e.Output
	cmd := exec.CommandContext(ctx, "bash", append([]string{"-ec", script, "bash"}, args...)...)
	cmd.Dir, cmd.Stderr, cmd.WaitDelay = dir, &stderr, e2e.OutputWaitDelay
	cmd.Env = append(lab.Environment(), "MAKEFLAGS=", "REPO="+lab.Root, "PATH="+filepath.Dir(lab.Binary)+":"+os.Getenv("PATH"))
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s\n%v\n%s%s", script, err, out, stderr.String())
	}
	return strings.TrimSpace(string(out))
}

// shownUnder returns the text between a heading and the next one, and its commands.
func shownUnder(t *testing.T, document, heading string) (string, e2e.Session) {
	t.Helper()
	section := lab.ReadSection(t, document, heading)
	s, err := e2e.ParseConsole(section)
	if err != nil {
		t.Fatalf("%s, %s: %v", document, heading, err)
	}
	return section, s
}

// builtTree returns a directory that is like a clone after "make build", with only the files that "make install" needs.
func builtTree(t *testing.T) string {
	t.Helper()
	e2e.RequireTools(t, "make")
	dir := t.TempDir()
	bashIn(t, dir, `cp -R "$REPO"/{Makefile,.ci,deploy,docs,examples,*.md,LICENSE} .; rm -rf deploy{,/kubernetes}/secrets
		tar -cf - -C "$REPO" httpapi/openapi.yaml internal/data/backup/archive/doc.go | tar -xof -
		mkdir bin; cp "$1" bin; echo licences >bin/THIRD-PARTY-LICENSES.txt`, lab.Binary)
	return dir
}

// committedTree returns a new git repository with these paths of the work tree. Equal files give the same commit.
func committedTree(t *testing.T, paths ...string) string {
	t.Helper()
	e2e.RequireTools(t, "git", "tar")
	dir := t.TempDir()
	bashIn(t, dir, `tar -cf - -C "$REPO" --exclude .git --exclude ./bin --exclude ./dist --exclude ./.patched --exclude ./vendor --exclude secrets "$@" | tar -xf - --no-same-owner
		export GIT_CONFIG_GLOBAL=/dev/null GIT_{AUTHOR,COMMITTER}_{NAME=test,EMAIL=test@example.com,DATE=2026-01-02T03:04:05Z}
		git init -qb main; git add .; git commit -qm test`, paths...)
	return dir
}

func TestInstallBelowDestdir(t *testing.T) {
	t.Parallel()
	tree, to := builtTree(t), filepath.Join(t.TempDir(), "with blank")
	bashIn(t, tree, `umask 077; make install DESTDIR="$1" PREFIX=/opt/store`, to)
	if version := bashIn(t, to, "opt/store/bin/cartwheel version"); !strings.HasPrefix(version, "cartwheel e2e") {
		t.Errorf("the installed program says %q", version)
	}
	bashIn(t, to, "grep '^ExecStart=/opt/store/bin/cartwheel ' opt/store/lib/systemd/system/cartwheel.service")
	bashIn(t, to, "test -s opt/store/share/doc/cartwheel/THIRD-PARTY-LICENSES.txt")
	if hidden := bashIn(t, to, "find . ! -perm -004"); hidden != "" {
		t.Errorf("the service's user cannot read %s", hidden)
	}
	bashIn(t, tree, `touch "$1/opt/store/share/cartwheel/data"; make uninstall DESTDIR="$1" PREFIX=/opt/store`, to)
	if left := bashIn(t, to, "find . -type f"); left != "./opt/store/share/cartwheel/data" {
		t.Errorf("left %q, want the user's file alone", left)
	}
}

// TestInstallAsModule follows the README. Git takes its URL to mean a directory, and may reach nothing else.
func TestInstallAsModule(t *testing.T) {
	t.Parallel()
	const program = `package main; import "cartwheel/client"; func main() { println(client.ErrNotFound.Error()) }`
	_, s := shownUnder(t, "README.md", "From Go")
	out := bashIn(t, t.TempDir(), s.Script(`export GOPROXY="file://$(go env GOMODCACHE)/cache/download" GOSUMDB=off GOWORK=off
		export PATH="$(go env GOROOT)/bin:$PATH" GOMODCACHE="$PWD/_modules" GOFLAGS='-trimpath -modcacherw -tags=nethttpomithttp2'
		export GIT_CONFIG_GLOBAL="$PWD/gitconfig"
		git config --global protocol.allow never; git config --global protocol.file.allow always
		for url in https://git.example.com/cartwheel{,.git}; do git config --global --add "url.file://$1.insteadOf" $url; done
		echo "$2" >main.go; go mod init shop
	`)+"./shop; cat go.mod", committedTree(t, "go.mod", "go.sum", "client", "internal/base/hostaddr"), program)
	if !strings.Contains(out, "not found") || !strings.Contains(out, "cartwheel.git v0.0.0-20260102030405-") {
		t.Errorf("the program did not run with the client of that commit:\n%s", out)
	}
}
