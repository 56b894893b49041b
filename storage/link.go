package storage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Badger calls lstat on every file below its directory, during Open and then once a minute, for a metric that is turned
// off. That would include every blob file. The walk does not follow a symbolic link, so a store that may have blob files
// gives Badger a hidden link to the directory: ".objects" next to "objects". The link exists only while the store is
// open, or after a crash or a failed Open. A failed Open leaves the link, because another process may be using it.

// linkDatabaseDir returns the path under which Badger should open the database directory, and creates the link if
// necessary. If there can be no link, it logs a warning and returns the directory itself.
func (s *Store) linkDatabaseDir() string {
	if s.cfg.MinBlobBytes == 0 {
		return s.cfg.Dir
	}
	parent, name := filepath.Split(filepath.Clean(s.cfg.Dir))
	link := filepath.Join(parent, "."+name)
	err := os.Symlink(name, link)
	if errors.Is(err, fs.ErrExist) {
		// A program that follows links may have copied the directory to this path. Badger must not open that copy.
		if target, readErr := os.Readlink(link); readErr == nil && target == name {
			err = nil
		}
	}
	if err != nil {
		s.log.Warn("could not create a symbolic link to the database; with many blob files, the node starts slowly and "+
			"uses more CPU time; if a file or directory is in the way, delete it", "err", err)
		return s.cfg.Dir
	}
	return link
}

// unlinkDatabaseDir removes the link of linkDatabaseDir. Badger must have been closed.
func (s *Store) unlinkDatabaseDir() error {
	if s.badgerDir == s.cfg.Dir {
		return nil
	}
	return os.Remove(s.badgerDir)
}
