// Command badgerpatch writes a patched copy of Badger's source to .patched/ in the module's root,
// and prints the flags that make the go command build with that copy:
//
//	GOFLAGS=$(go run ./internal/devtools/badgerpatch) go build ./cmd/cartwheel
//
// The Makefile does this for everything that it builds and tests. If the module has a vendor
// directory, the command reads Badger from there and needs neither the network nor the module
// cache. With -without NAME, the command leaves out one patch, so that you can test or measure its
// effect.
//
// docs/design/badger-patches.md describes the patches, and docs/design/badger-patches.md#why-there-are-two-builds explains why they
// are applied this way.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
)

const badger = "github.com/dgraph-io/badger/v4"

func main() {
	without := flag.String("without", "", "leave out the patch with this name, and the patches that need it")
	flag.Parse()
	flags, err := writePatchedCopy(*without)
	if err != nil {
		fmt.Fprintf(os.Stderr, "badgerpatch: cannot prepare the patched copy of Badger: %v\n", err)
		os.Exit(1)
	}
	fmt.Println(flags)
}

// writePatchedCopy writes the patched copy of Badger, and returns the flags that make the go
// command use it. If without is not empty, it names a patch to leave out.
func writePatchedCopy(without string) (flags string, err error) {
	// The binary records this path, so it must be relative and the same on every machine.
	list, copyPath := patches, "./.patched/badger"
	if without != "" {
		if list, err = patchesWithout(without); err != nil {
			return "", err
		}
		copyPath += "-without-" + without
	}
	goMod, err := runGo("env", "GOMOD")
	if err != nil {
		return "", err
	}
	root := filepath.Dir(goMod)
	source, vendored, err := findBadger(root)
	if err != nil {
		return "", err
	}
	files, err := readSource(os.DirFS(source))
	if err != nil {
		return "", fmt.Errorf("read %s: %w", source, err)
	}
	changed, err := applyPatches(files, list)
	if err != nil {
		return "", fmt.Errorf("%s: %w", source, err)
	}
	dir := filepath.Join(root, copyPath)
	if vendored {
		flags, err = addOverlay(files, changed, source, dir)
	} else {
		flags, err = addModFile(files, root, copyPath)
	}
	if err != nil {
		return "", err
	}
	return flags, writeDirAtomically(dir, files)
}

// findBadger returns the directory of Badger's source. It downloads the module unless it is vendored.
func findBadger(root string) (dir string, vendored bool, err error) {
	if _, err := os.Stat(filepath.Join(root, "vendor", "modules.txt")); err == nil {
		return filepath.Join(root, "vendor", badger), true, nil
	}
	var module struct{ Dir, Error string }
	out, err := runGo("mod", "download", "-json", badger)
	if out != "" { // the output also describes a failure
		err = json.Unmarshal([]byte(out), &module)
	}
	if err == nil && module.Error != "" {
		err = errors.New(module.Error)
	}
	return module.Dir, false, err
}

// addOverlay adds a file that substitutes the changed files for the vendored ones, and returns the flags that select it.
// A replace directive would not work here, because the go command would find it inconsistent with vendor/modules.txt.
func addOverlay(files map[string][]byte, changed []string, source, dir string) (flags string, err error) {
	replace := map[string]string{}
	for _, name := range changed {
		replace[filepath.Join(source, name)] = filepath.Join(dir, name)
	}
	files["overlay.json"], err = json.Marshal(map[string]any{"Replace": replace})
	return "-mod=vendor " + quoteFlag("-overlay="+filepath.Join(dir, "overlay.json")), err
}

// addModFile adds a copy of go.mod that replaces Badger, and returns the flag that selects it. An overlay would not work
// here, because it cannot replace files in the module cache.
func addModFile(files map[string][]byte, root, copyPath string) (flags string, err error) {
	requirements, err := os.ReadFile(filepath.Join(root, "go.mod"))
	if err != nil {
		return "", err
	}
	files["cartwheel.mod"] = fmt.Appendf(requirements, "\nreplace %s => %s\n", badger, copyPath)
	files["cartwheel.sum"], err = os.ReadFile(filepath.Join(root, "go.sum"))
	return quoteFlag("-modfile=" + filepath.Join(root, copyPath, "cartwheel.mod")), err
}

// runGo runs the go command without the flags of an earlier run, and returns its output.
func runGo(args ...string) (string, error) {
	cmd := exec.Command("go", args...)
	cmd.Env = append(os.Environ(), "GOFLAGS=", "GOWORK=off")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("go %s: %w", strings.Join(args, " "), err)
	}
	return strings.TrimSpace(string(out)), err
}

// readSource returns the files that a build needs, and the licences, by name.
func readSource(module fs.FS) (map[string][]byte, error) {
	files := map[string][]byte{}
	err := fs.WalkDir(module, ".", func(name string, d fs.DirEntry, err error) error {
		wanted := name == "go.mod" || strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go") ||
			strings.HasPrefix(path.Base(name), "LICENSE") || strings.HasPrefix(path.Base(name), "NOTICE")
		if err != nil || d.IsDir() || !wanted {
			return err
		}
		files[name], err = fs.ReadFile(module, name)
		return err
	})
	return files, err
}

// writeDirAtomically creates dir with the files by renaming a temporary directory. It keeps an
// existing directory that has the same files, so that concurrent builds can continue to use it, and
// replaces an outdated or incomplete one.
func writeDirAtomically(dir string, files map[string][]byte) error {
	if dirContains(dir, files) {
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
	if err := os.Chmod(temp, 0o755); err != nil { // another user may build next, for example after "sudo make"
		return err
	}
	for name, data := range files {
		file := filepath.Join(temp, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(file, data, 0o644); err != nil {
			return err
		}
	}
	err = os.Rename(temp, dir)
	if errors.Is(err, fs.ErrExist) && !dirContains(dir, files) { // otherwise a concurrent run has written it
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

// dirContains reports whether dir contains each of the files with the given content.
func dirContains(dir string, files map[string][]byte) bool {
	for name, want := range files {
		if data, err := os.ReadFile(filepath.Join(dir, filepath.FromSlash(name))); err != nil || !bytes.Equal(data, want) {
			return false
		}
	}
	return true
}

// quoteFlag quotes a flag that contains white space, so that it is a single word in GOFLAGS.
func quoteFlag(s string) string {
	if strings.ContainsAny(s, " \t") {
		return `"` + s + `"`
	}
	return s
}
