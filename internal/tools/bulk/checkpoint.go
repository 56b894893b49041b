package bulk

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
)

// Checkpoint is a file in which an import notes how far it is. Its first line names the import. Each other line is an
// [Imported], and the last one of a bucket counts. A line that is lost or torn only costs the time to compare its keys again.
type Checkpoint struct {
	file    *os.File
	reached map[string]Imported // by earlier runs
}

// OpenCheckpoint opens or makes the file of the import that name describes. It refuses any other file.
func OpenCheckpoint(path, name string) (*Checkpoint, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open the checkpoint: %w", err)
	}
	c := &Checkpoint{file: f, reached: map[string]Imported{}}
	if err := c.read(name); err != nil {
		return nil, errors.Join(fmt.Errorf("use the checkpoint %s: %w", path, err), f.Close())
	}
	return c, nil
}

func (c *Checkpoint) read(name string) error {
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
		var p Imported
		if json.Unmarshal(lines.Bytes(), &p) == nil {
			c.reached[p.Bucket] = p
		}
	}
	return lines.Err()
}

// of returns how far earlier runs came with a bucket. c may be nil.
func (c *Checkpoint) of(bucket string) (p Imported) {
	if c != nil {
		p = c.reached[bucket]
	}
	p.Bucket = bucket
	return p
}

// note adds a line. c may be nil.
func (c *Checkpoint) note(p Imported) error {
	if c == nil {
		return nil
	}
	line, err := json.Marshal(p)
	if err == nil {
		_, err = fmt.Fprintf(c.file, "\n%s", line) // the line before may be torn
	}
	return err
}

// Close closes the file. It removes that of a finished import, so that the next one looks at all keys again.
func (c *Checkpoint) Close(finished bool) error {
	if err := c.file.Close(); err != nil || !finished {
		return err
	}
	return os.Remove(c.file.Name())
}
