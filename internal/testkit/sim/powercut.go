package sim

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"

	"cartwheel/storage/storagetest"
)

// copyAfterPowerCut copies the data directory src to dst, in the state in which a power cut at this
// moment would leave it. The store loses its unsynced data. The metadata files are copied
// unchanged, because nodes replace them atomically and sync them.
//
// The node is still running. If it changes a metadata file during the copy, the copy starts again,
// so that the files and the store are from the same moment.
func copyAfterPowerCut(src, dst string, seed uint64) error {
	const tries = 100
	for range tries {
		before, err := readMetadataFiles(src)
		if err != nil {
			return err
		}
		if err := errors.Join(os.RemoveAll(dst), os.MkdirAll(dst, 0o755)); err != nil {
			return err
		}
		if err := copyStore(filepath.Join(src, objectsDir), filepath.Join(dst, objectsDir), seed); err != nil {
			return err
		}
		after, err := readMetadataFiles(src)
		if err != nil {
			return err
		}
		if !maps.Equal(before, after) {
			continue
		}
		for name, data := range after {
			if err := os.WriteFile(filepath.Join(dst, name), []byte(data), 0o644); err != nil {
				return err
			}
		}
		return nil
	}
	return fmt.Errorf("copy %s: its metadata files changed during each of %d attempts", src, tries)
}

// crashCopy asks the kernel which data is synced. The process of a repeatable history replaces it.
var crashCopy = storagetest.CrashCopy

// copyStore copies a store without its unsynced data. If the system cannot tell which data is synced, the copy has all data,
// as if the process had been killed. TestPowerCutsAreSupported then skips with the reason.
func copyStore(src, dst string, seed uint64) error {
	if err := crashCopy(src, dst, seed); !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	return errors.Join(os.RemoveAll(dst), storagetest.KillCopy(src, dst))
}

// readMetadataFiles returns the contents of the files at the top level of a data directory, by
// name.
func readMetadataFiles(dir string) (map[string]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	files := map[string]string{}
	for _, e := range entries {
		if !e.Type().IsRegular() {
			continue
		}
		data, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			continue // a temporary file that has just been renamed
		}
		if err != nil {
			return nil, err
		}
		files[e.Name()] = string(data)
	}
	return files, nil
}
