package bulk

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
)

// Checkpoint is a file that records the progress of an import, so that an interrupted import can
// resume. Its first line identifies the import. Each further line is an [ImportProgress] in JSON,
// and the last line of a bucket is the valid one. A lost or torn line only means that some keys are
// compared again.
type Checkpoint struct {
	file  *os.File
	saved map[string]ImportProgress // progress of earlier runs, by bucket
}

// OpenCheckpoint opens or creates the checkpoint file of the import that name identifies. It
// rejects a file that belongs to another import.
func OpenCheckpoint(path, name string) (*Checkpoint, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open the checkpoint: %w", err)
	}
	c := &Checkpoint{file: f, saved: map[string]ImportProgress{}}
	if err := c.loadOrInit(name); err != nil {
		return nil, errors.Join(fmt.Errorf("use the checkpoint %s: %w", path, err), f.Close())
	}
	return c, nil
}

// loadOrInit reads the saved progress, or writes the first line if the file is empty.
func (c *Checkpoint) loadOrInit(name string) error {
	switch info, err := c.file.Stat(); {
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return errors.New("the path is not a regular file")
	case info.Size() == 0:
		_, err = c.file.WriteString(name)
		return err
	}
	lines := bufio.NewScanner(c.file)
	if !lines.Scan() || lines.Text() != name {
		return fmt.Errorf("the file belongs to a different import (its first line is %.200q); use another checkpoint file", lines.Text())
	}
	for lines.Scan() {
		var p ImportProgress
		if json.Unmarshal(lines.Bytes(), &p) == nil {
			c.saved[p.Bucket] = p
		}
	}
	return lines.Err()
}

// savedProgress returns the progress that earlier runs made with a bucket. c may be nil.
func (c *Checkpoint) savedProgress(bucket string) (p ImportProgress) {
	if c != nil {
		p = c.saved[bucket]
	}
	p.Bucket = bucket
	return p
}

// saveProgress appends p to the file. It does nothing if c is nil.
func (c *Checkpoint) saveProgress(p ImportProgress) error {
	if c == nil {
		return nil
	}
	line, err := json.Marshal(p)
	if err == nil {
		_, err = fmt.Fprintf(c.file, "\n%s", line) // start a new line, because the previous one may be torn
	}
	return err
}

// Close closes the file. If finished is set, Close also removes the file, so that the next import
// compares all keys again.
func (c *Checkpoint) Close(finished bool) error {
	if err := c.file.Close(); err != nil || !finished {
		return err
	}
	return os.Remove(c.file.Name())
}
