package auth

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"cartwheel/internal/base/dirsync"

	"go.yaml.in/yaml/v3"

	"cartwheel/internal/base/smallfile"
)

// FileName is the name of the tokens file in a directory of certificates.
const FileName = "tokens.yaml"

// maxFileBytes is room for some 30,000 tokens. A larger file is refused.
const maxFileBytes = 4 << 20

// List returns the tokens in a file. An error names the file and the line.
func List(path string) ([]Token, error) {
	f, err := load(path)
	if err != nil {
		return nil, inFile(path, err)
	}
	return f.tokens, nil
}

// Add puts a token into a file, which it makes if there is none.
func Add(path string, t Token) error {
	return inFile(path, edit(path, func(f *file) error {
		if f.index(t.Name) >= 0 {
			return fmt.Errorf("a token named %s already exists; choose another name, or remove the existing token first", t.Name)
		}
		var entry yaml.Node
		f.list().Style, f.list().Content = 0, append(f.list().Content, &entry)
		// The hash is last: a file that is cut short must not hold a valid token without its buckets.
		return entry.Encode(struct {
			Name    string   `yaml:"name"`
			Role    string   `yaml:"role"`
			Buckets []string `yaml:"buckets,flow,omitempty"`
			SHA256  string   `yaml:"sha256"`
		}{t.Name, t.Role.String(), t.Patterns(), hex.EncodeToString(t.hash[:])})
	}))
}

// Remove takes a token out of a file.
func Remove(path, name string) error {
	if _, err := List(path); err != nil {
		return err
	}
	return inFile(path, edit(path, func(f *file) error {
		i := f.index(name)
		if i < 0 {
			return fmt.Errorf("there is no token named %q", Redact(name))
		}
		f.list().Content = slices.Delete(f.list().Content, i, i+1)
		return nil
	}))
}

func (f *file) index(name string) int {
	return slices.IndexFunc(f.tokens, func(t Token) bool { return t.Name == name })
}

func inFile(path string, err error) error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*fs.PathError](err); ok && e.Path == path {
		err = e.Err
	}
	return fmt.Errorf("tokens file %s: %w", Redact(path), err)
}

func read(path string) ([]byte, error) {
	data, err := smallfile.Read(path, maxFileBytes)
	if len(data) > maxFileBytes {
		return nil, fmt.Errorf("the file is larger than %d MiB", maxFileBytes>>20)
	}
	return data, err
}

func load(path string) (*file, error) {
	data, err := read(path)
	if err != nil {
		return nil, err
	}
	return parse(data)
}

// edit changes a file as a whole or not at all. It locks the directory, so that no edit undoes another.
func edit(path string, change func(*file) error) error {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("lock the directory: %w", err)
	}
	f, err := load(path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errEmpty) {
		f, err = parse([]byte("# The tokens that may access the cluster. Every node needs this file. See \"cartwheel token --help\".\n\n[]"))
	}
	if err != nil {
		return err
	}
	if err := change(f); err != nil {
		return err
	}
	data, err := yaml.Marshal(&f.document)
	if err != nil {
		return err
	}
	if len(data) > maxFileBytes {
		return fmt.Errorf("the change would make the file larger than %d MiB; remove unused tokens first", maxFileBytes>>20)
	}
	if _, err := parse(data); err != nil {
		return fmt.Errorf("the change would make the file invalid: %w", err)
	}
	return errors.Join(replace(path, data), dirsync.IfSupported(dir))
}

// replace keeps the owner and mode of a file: root edits it, and the node's user must still read it.
func replace(path string, data []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".tokens-*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = f.Write(data)
	if old, absent := os.Stat(path); absent == nil {
		owner := old.Sys().(*syscall.Stat_t)
		err = errors.Join(err, f.Chown(int(owner.Uid), int(owner.Gid)), f.Chmod(old.Mode().Perm()))
	}
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}
