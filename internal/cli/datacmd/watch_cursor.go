package datacmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/smallfile"
	"cartwheel/internal/base/userfile"
)

const (
	// maxCursorBytes is far more than the cursor of the largest cluster needs.
	maxCursorBytes = 1 << 20
	// cursorSaveInterval limits how often a busy feed syncs the cursor file. An older cursor only repeats events.
	cursorSaveInterval = time.Second

	cursorFileAdvice = "check the bucket and --prefix, or delete the file and start again with --since all"
)

// cursorPattern matches the alphabet of cursors. The node verifies their checksum.
var cursorPattern = regexp.MustCompile(`^[\w-]*$`)

// cursorFile is the file of --cursor-file. With an empty path, it saves nothing.
type cursorFile struct {
	path          string
	latest, saved string
	savedAt       time.Time
}

// openCursorFile reads the cursor at path, and checks that the file can be replaced. A missing or empty file has
// no cursor yet.
func openCursorFile(path string) (*cursorFile, error) {
	if path == "" {
		return &cursorFile{}, nil
	}
	path, err := userfile.Resolve(path)
	if err != nil {
		return nil, err
	}

	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, errors.New("it is not a regular file")
	}
	text, err := smallfile.Read(path, maxCursorBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	// An editor may have added a byte order mark or line breaks.
	cursor := strings.TrimSpace(strings.TrimPrefix(string(text), "\ufeff"))
	if len(text) > maxCursorBytes || !cursorPattern.MatchString(cursor) || cursor == client.SinceNow || cursor == client.SinceAll {
		return nil, errors.New("it does not contain a cursor; name another file, or delete the file and start again with --since all")
	}
	f := &cursorFile{path: path, latest: cursor, saved: cursor}
	probe, err := userfile.Prepare(path, 0o600)
	if err != nil {
		return nil, err
	}
	return f, probe.Discard()
}

// advance records a cursor, and saves it unless the file was written recently.
func (f *cursorFile) advance(cursor string, now time.Time) error {
	if f.latest = cursor; cursor == f.saved || now.Sub(f.savedAt) < cursorSaveInterval {
		return nil
	}
	f.savedAt = now
	return f.save()
}

// save replaces the file with the latest cursor. After a crash, the file has either the old or the new cursor.
func (f *cursorFile) save() error {
	if f.path == "" || f.latest == f.saved {
		return nil
	}
	next, err := userfile.Prepare(f.path, 0o600)
	if err == nil {
		err = next.Fill([]byte(f.latest + "\n"))
	}
	if err == nil {
		err = next.Commit()
	}
	if err != nil {
		return fmt.Errorf("cannot save the cursor in %s, so the next run will repeat changes: %w", f.path, err)
	}
	f.saved = f.latest
	return nil
}
