// Command clientpack builds the wheel and the npm archive of the client packages, and prints their checksums as sha256sum does.
// "make package" runs it in the root of the repository.
//
// Neither package has a build step, so the command writes both formats itself. It therefore needs no Python, npm or network,
// and its output is reproducible. The tests in internal/testkit/e2e/frameworks compare the results with those of pip and npm.
package main

import (
	"bytes"
	"crypto/sha256"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"
)

// archiveTime is the modification time of all files. It is the earliest time that a zip file can store.
var archiveTime = time.Date(1980, 1, 1, 0, 0, 0, 0, time.UTC)

type file struct {
	name    string
	content []byte
}

func main() {
	out := flag.String("out", "dist", "directory for the files")
	flag.Parse()
	if err := writeAll(*out); err != nil {
		fmt.Fprintln(os.Stderr, "clientpack:", err)
		os.Exit(1)
	}
}

func writeAll(dir string) error {
	for _, client := range []struct {
		source string
		write  func(io.Writer, fs.FS) (name string, err error)
	}{{"clients/python", writeWheel}, {"clients/js", writeNPMArchive}} {
		var content bytes.Buffer
		name, err := client.write(&content, os.DirFS(client.source))
		if err != nil {
			return fmt.Errorf("pack %s: %w", client.source, err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), content.Bytes(), 0o644); err != nil {
			return err
		}
		fmt.Printf("%x  %s\n", sha256.Sum256(content.Bytes()), name)
	}
	return nil
}

// readFiles reads the named files, and the source files in the named directories. It leaves out caches and editors' backups.
func readFiles(source fs.FS, roots ...string) (files []file, err error) {
	extensions := []string{".py", ".typed", ".js", ".ts", ".json"}
	for _, root := range roots {
		err := fs.WalkDir(source, root, func(name string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() || name != root && !slices.Contains(extensions, path.Ext(name)) {
				return err
			}
			content, err := fs.ReadFile(source, name)
			files = append(files, file{name, content})
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return files, nil
}
