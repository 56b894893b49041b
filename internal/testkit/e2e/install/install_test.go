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

// runBash runs a script in dir and returns its trimmed standard output. The script must succeed. It
// finds the binary in its PATH and the repository in $REPO.
func runBash(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	e2e.RequireTools(t, "bash")
	ctx, cancel := context.WithTimeout(context.Background(), 3*e2e.LongTimeout) // Some scripts build without a cache.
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

// parseSection returns the text under a heading of a document, and the commands in that text.
func parseSection(t *testing.T, document, heading string) (string, e2e.Session) {
	t.Helper()
	section := lab.ReadSection(t, document, heading)
	s, err := e2e.ParseConsole(section)
	if err != nil {
		t.Fatalf("%s, %s: %v", document, heading, err)
	}
	return section, s
}

// newBuiltTree returns a directory that is like a clone after "make build", with only the files that "make install" needs.
func newBuiltTree(t *testing.T) string {
	t.Helper()
	e2e.RequireTools(t, "make")
	dir := t.TempDir()
	runBash(t, dir, `cp -R "$REPO"/{Makefile,.ci,deploy,docs,examples,*.md,LICENSE} .; rm -rf deploy{,/kubernetes}/secrets
		(cd "$REPO"; tar -cf - clients httpapi/*.yaml */doc.go $(find internal -name doc.go -o -name README.md)) | tar -xof -
		mkdir bin; cp "$1" bin; echo licences >bin/THIRD-PARTY-LICENSES.txt`, lab.Binary)
	return dir
}

// newGitRepo returns a new git repository with one commit, which contains the given paths of the
// work tree. The same files always give the same commit hash.
func newGitRepo(t *testing.T, paths ...string) string {
	t.Helper()
	e2e.RequireTools(t, "git", "tar")
	dir := t.TempDir()
	runBash(t, dir, `tar -cf - -C "$REPO" --exclude .git --exclude ./bin --exclude ./dist --exclude ./.patched --exclude ./vendor --exclude secrets "$@" | tar -xf - --no-same-owner
		export GIT_CONFIG_GLOBAL=/dev/null GIT_{AUTHOR,COMMITTER}_{NAME=test,EMAIL=test@example.com,DATE=2026-01-02T03:04:05Z}
		git init -qb main; git add .; git commit -qm test`, paths...)
	return dir
}

func TestInstallBelowDestdir(t *testing.T) {
	t.Parallel()
	tree, to := newBuiltTree(t), filepath.Join(t.TempDir(), "with blank")
	runBash(t, tree, `umask 077; make install DESTDIR="$1" PREFIX=/opt/store`, to)
	if version := runBash(t, to, "opt/store/bin/cartwheel version"); !strings.HasPrefix(version, "cartwheel e2e") {
		t.Errorf("the installed program prints the version %q", version)
	}
	runBash(t, to, "grep '^ExecStart=/opt/store/bin/cartwheel ' opt/store/lib/systemd/system/cartwheel.service")
	runBash(t, to, "test -s opt/store/share/doc/cartwheel/THIRD-PARTY-LICENSES.txt")
	runBash(t, to, "test -s opt/store/share/doc/cartwheel/httpapi/openapi-v1.yaml")
	if hidden := runBash(t, to, "find . ! -perm -004"); hidden != "" {
		t.Errorf("the service's user cannot read %s", hidden)
	}
	runBash(t, tree, `touch "$1/opt/store/share/cartwheel/data"; make uninstall DESTDIR="$1" PREFIX=/opt/store`, to)
	if left := runBash(t, to, "find . -type f"); left != "./opt/store/share/cartwheel/data" {
		t.Errorf("uninstall left %q, want only the user's file", left)
	}
}

// TestInstallAsModule follows the manual's steps for using the Go client. Git is configured to map
// the manual's URL to a local repository, and cannot use the network.
func TestInstallAsModule(t *testing.T) {
	t.Parallel()
	const program = `package main; import "cartwheel/client"; func main() { println(client.ErrNotFound.Error()) }`
	_, s := parseSection(t, "docs/develop/clients.md", "From a git URL")
	out := runBash(t, t.TempDir(), s.Script(`export GOPROXY="file://$(go env GOMODCACHE)/cache/download" GOSUMDB=off GOWORK=off
		export PATH="$(go env GOROOT)/bin:$PATH" GOMODCACHE="$PWD/_modules" GOFLAGS='-modcacherw `+e2e.BuildFlags+`'
		export GIT_CONFIG_GLOBAL="$PWD/gitconfig"
		git config --global protocol.allow never; git config --global protocol.file.allow always
		for url in https://git.example.com/cartwheel{,.git}; do git config --global --add "url.file://$1.insteadOf" $url; done
		echo "$2" >main.go; go mod init shop
	`)+"./shop; cat go.mod", newGitRepo(t, "go.mod", "go.sum", "client", "internal/base/hostaddr"), program)
	if !strings.Contains(out, "not found") || !strings.Contains(out, "cartwheel.git v0.0.0-20260102030405-") {
		t.Errorf("the program did not run with the client of that commit:\n%s", out)
	}
}
