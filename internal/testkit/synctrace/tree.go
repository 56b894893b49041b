package synctrace

import (
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// comparedBytes limits the part of a file in which changes are noticed, because Badger's logs are
// large and mostly empty.
const comparedBytes = 256 << 10

// tree holds the files and directories below a directory, by relative path.
type tree map[string]entry

type entry struct {
	info    fs.FileInfo
	content string
}

func readTree(t *testing.T, dir string, ignored []string) tree {
	files := tree{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || slices.Contains(ignored, d.Name()) {
			return err
		}
		files[path], err = readEntry(filepath.Join(dir, path))
		return err
	})
	if err != nil {
		t.Error(err)
	}
	return files
}

func readEntry(path string) (entry, error) {
	info, err := os.Lstat(path)
	if err != nil || !info.Mode().IsRegular() {
		return entry{info: info}, err
	}

	f, err := os.Open(path)
	if err != nil {
		return entry{info: info}, err
	}
	defer f.Close()

	content, err := io.ReadAll(io.LimitReader(f, comparedBytes))
	return entry{info, string(content)}, err
}

// find returns the path of the same file with the same content, or "".
func (files tree) find(e entry) string {
	for path, other := range files {
		if os.SameFile(e.info, other.info) && e.content == other.content {
			return path
		}
	}
	return ""
}

// describeChanges returns the sorted lines of a trace that lead from one tree to the other.
func describeChanges(before, after tree) (lines []string) {
	gone := maps.Clone(before)
	for path := range after {
		delete(gone, path)
	}

	for path, e := range after {
		old, existed := before[path]
		switch from := gone.find(e); {
		case from != "":
			lines = append(lines, "rename "+from+" "+path)
			delete(gone, from)
		case !existed && e.info.IsDir():
			lines = append(lines, "mkdir "+path)
		case !existed || old.content != e.content:
			lines = append(lines, "write "+path)
		}
	}
	for path := range gone {
		lines = append(lines, "remove "+path)
	}

	slices.Sort(lines)
	return lines
}
