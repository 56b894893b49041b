// Command mend makes a copy of Badger's source with its faults mended, outside of the source tree, and
// prints the flag with which the go command builds with it:
//
//	GOFLAGS=$(go run ./internal/mend) go build ./cmd/cartwheel
//
// The Makefile does so for everything that it builds and tests. What is wrong in Badger, and why it
// is mended like this, is explained in docs/internals/badger-patches.md and docs/decisions/0022; the changes
// themselves are in edits.go and speedups.go. Each names a text that must stand in the source exactly once: a
// Badger that is another one than they were made for is an error, and nothing is printed.
//
// The copy lies in Go's build cache, under a name that follows from all that went into it, so that
// making it again finds it there.
package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const badger = "github.com/dgraph-io/badger/v4"

func main() {
	flag, err := mend()
	if err != nil {
		fmt.Fprintf(os.Stderr, "mend: cannot prepare the patched copy of Badger: %v\n", err)
		os.Exit(1)
	}
	fmt.Println(flag)
}

// mend returns the flag for the go command.
func mend() (string, error) {
	mod, err := goTool("env", "GOMOD")
	if err != nil {
		return "", err
	}
	cache, err := goTool("env", "GOCACHE")
	if err != nil {
		return "", err
	}
	source, err := download()
	if err != nil {
		return "", err
	}
	requirements, err := os.ReadFile(mod)
	if err != nil {
		return "", err
	}
	sums, err := os.ReadFile(strings.TrimSuffix(mod, ".mod") + ".sum")
	if err != nil {
		return "", err
	}
	files, err := mended(os.DirFS(source.Dir))
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", badger, source.Version, err)
	}
	dir := filepath.Join(cache, "cartwheel", name(files, requirements, sums))
	flags := filepath.Join(dir, "cartwheel.mod")
	replace := fmt.Sprintf("\nreplace %s => %s\n", badger, quote(filepath.Join(dir, "badger")))
	all := map[string][]byte{
		"cartwheel.mod": append(requirements, replace...),
		"cartwheel.sum": sums,
	}
	for name, data := range files {
		all["badger/"+name] = data
	}
	if err := write(dir, all); err != nil {
		return "", err
	}
	flag := quote("-modfile=" + flags)
	if _, err := os.Stat(filepath.Join(filepath.Dir(mod), "vendor")); err == nil {
		flag = "-mod=readonly " + flag // the folder has the source as it was
	}
	return flag, nil
}

// module is what the go command says of a downloaded one.
type module struct{ Version, Dir, Error string }

// download sees to it that the source of Badger is there.
func download() (m module, err error) {
	out, err := goTool("mod", "download", "-json", badger)
	if out != "" { // it names the error, too
		err = json.Unmarshal([]byte(out), &m)
	}
	if err == nil && m.Error != "" {
		err = errors.New(m.Error)
	}
	return m, err
}

// goTool runs the go command as if this program had not been there, and returns what it prints.
func goTool(args ...string) (string, error) {
	cmd := exec.Command("go", args...)
	cmd.Env = append(os.Environ(), "GOFLAGS=", "GOWORK=off")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("go %s: %w", strings.Join(args, " "), err)
	}
	return strings.TrimSpace(string(out)), err
}

// mended returns the files of the module that a build needs, by name, with all edits made.
func mended(module fs.FS) (map[string][]byte, error) {
	files := map[string][]byte{}
	err := fs.WalkDir(module, ".", func(name string, d fs.DirEntry, err error) error {
		wanted := name == "go.mod" || strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go")
		if err != nil || d.IsDir() || !wanted {
			return err
		}
		files[name], err = fs.ReadFile(module, name)
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, e := range edits {
		if n := bytes.Count(files[e.file], []byte(e.old)); n != 1 {
			return nil, fmt.Errorf("a patch does not apply to %s: the text to replace occurs %d times instead of once. "+
				"If you have upgraded Badger, update the patch in internal/mend. The patch expects this text:\n%s", e.file, n, e.old)
		}
		files[e.file] = bytes.Replace(files[e.file], []byte(e.old), []byte(e.new), 1)
	}
	return files, nil
}

// name returns a name that follows from the content.
func name(files map[string][]byte, more ...[]byte) string {
	sum := sha256.New()
	all, _ := json.Marshal(files) // sorted by name; bytes are never refused
	for _, part := range append(more, all) {
		fmt.Fprintln(sum, len(part))
		sum.Write(part)
	}
	return fmt.Sprintf("badger-%x", sum.Sum(nil)[:8])
}

// write makes dir with the files in it, unless it is there with all of them. It appears with all, or not at all. One that
// lacks some is made anew: a power cut leaves that, or who deletes old files.
func write(dir string, files map[string][]byte) error {
	if holds(dir, files) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return err
	}
	temp, err := os.MkdirTemp(filepath.Dir(dir), ".new-*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp)
	for name, data := range files {
		path := filepath.Join(temp, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, data, 0o644); err != nil {
			return err
		}
	}
	err = os.Rename(temp, dir)
	if errors.Is(err, fs.ErrExist) && !holds(dir, files) { // else somebody was first
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
		err = os.Rename(temp, dir)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// holds reports whether dir has all files as they should be.
func holds(dir string, files map[string][]byte) bool {
	for name, want := range files {
		if data, err := os.ReadFile(filepath.Join(dir, filepath.FromSlash(name))); err != nil || !bytes.Equal(data, want) {
			return false
		}
	}
	return true
}

// quote makes one word of a path for go.mod and GOFLAGS.
func quote(s string) string {
	if strings.ContainsAny(s, " \t") {
		return `"` + s + `"`
	}
	return s
}
