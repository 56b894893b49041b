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

	"cartwheel/internal/base/fsync"

	"go.yaml.in/yaml/v4"

	"cartwheel/internal/base/smallfile"
	"cartwheel/internal/base/userfile"
)

// FileName is the name of the tokens file in a certificate directory.
const FileName = "tokens.yaml"

// maxFileBytes limits the size of a tokens file, and allows about 30,000 tokens.
const maxFileBytes = 4 << 20

// List returns the tokens in a file. Errors include the path, and the line where applicable.
func List(path string) ([]Token, error) {
	f, err := loadTokensFile(path)
	if err != nil {
		return nil, wrapFileError(path, err)
	}
	return f.tokens, nil
}

// Add adds a token to a file, and creates the file if necessary. It fails if the file has a token with
// that name, or has had one.
func Add(path string, t Token) error {
	return wrapFileError(path, editTokensFile(path, func(f *tokensFile) error {
		if f.indexOf(t.Name) >= 0 {
			return fmt.Errorf("a token named %s already exists; choose another name", t.Name)
		}
		if slices.Contains(f.removed, t.Name) {
			return fmt.Errorf("a token named %s has been removed, and its client certificates would work again; choose another name", t.Name)
		}
		var entry yaml.Node
		f.listNode().Style, f.listNode().Content = 0, append(f.listNode().Content, &entry)
		// The hash comes last, so that a truncated file cannot contain a valid token without its
		// bucket restrictions.
		return entry.Encode(struct {
			Name    string   `yaml:"name"`
			Role    string   `yaml:"role"`
			Buckets []string `yaml:"buckets,flow,omitempty"`
			SHA256  string   `yaml:"sha256"`
		}{t.Name, t.Role.String(), t.Patterns(), hex.EncodeToString(t.hash[:])})
	}))
}

// Remove removes the token with the given name from a file. It fails if there is no such token.
func Remove(path, name string) error {
	if _, err := List(path); err != nil {
		return err
	}
	return wrapFileError(path, editTokensFile(path, func(f *tokensFile) error {
		i := f.indexOf(name)
		if i < 0 {
			return fmt.Errorf("there is no token named %q", Redact(name))
		}
		f.listNode().Content = slices.Delete(f.listNode().Content, i, i+1)
		f.removed = append(f.removed, name)
		return nil
	}))
}

func (f *tokensFile) indexOf(name string) int {
	return slices.IndexFunc(f.tokens, func(t Token) bool { return t.Name == name })
}

// wrapFileError prefixes err with the path of the tokens file. It returns nil if err is nil.
func wrapFileError(path string, err error) error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*fs.PathError](err); ok && e.Path == path {
		err = e.Err
	}
	return fmt.Errorf("tokens file %s: %w", Redact(path), err)
}

// readTokensFile returns the unparsed contents of a tokens file. It fails if the file is larger
// than maxFileBytes.
func readTokensFile(path string) ([]byte, error) {
	data, err := smallfile.Read(path, maxFileBytes)
	if len(data) > maxFileBytes {
		return nil, fmt.Errorf("the file is larger than %d MiB", maxFileBytes>>20)
	}
	return data, err
}

// loadTokensFile reads and parses a tokens file.
func loadTokensFile(path string) (*tokensFile, error) {
	data, err := readTokensFile(path)
	if err != nil {
		return nil, err
	}
	return parseTokensFile(data)
}

// editTokensFile applies change to a tokens file atomically, and creates the file if necessary. It
// locks the directory, so that concurrent edits do not overwrite each other. It fails without
// writing if the result would be invalid or too large.
func editTokensFile(path string, change func(*tokensFile) error) error {
	path, err := userfile.Resolve(path)
	if err != nil {
		return err
	}

	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("lock the directory: %w", err)
	}
	f, err := loadTokensFile(path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errEmpty) {
		f, err = parseTokensFile([]byte("# The tokens that may access the cluster. Every node needs this file. See \"cartwheel token --help\".\n\n[]"))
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
	data = withRemovedNames(data, f.removed)
	if len(data) > maxFileBytes {
		return fmt.Errorf("the change would make the file larger than %d MiB; remove unused tokens first", maxFileBytes>>20)
	}
	if _, err := parseTokensFile(data); err != nil {
		return fmt.Errorf("the change would make the file invalid: %w", err)
	}
	return errors.Join(replaceFile(path, data), fsync.IfSupported(dir))
}

// replaceFile atomically replaces a file's contents. It preserves the owner and mode, because the
// node's user must still be able to read a file that root has edited.
func replaceFile(path string, data []byte) error {
	next, err := userfile.Prepare(path, 0o600)
	if err != nil {
		return err
	}
	if next.OwnerErr != nil {
		return errors.Join(fmt.Errorf("%w; run the command as root, or as that user and group", next.OwnerErr), next.Discard())
	}

	if err := next.Fill(data); err != nil {
		return err
	}
	return next.Commit()
}
