package bulk

import (
	"bufio"
	"errors"
	"fmt"
	"os"

	"cartwheel/internal/tools/job"
)

// A checkpoint is a file of positions, one per line. In each position, State identifies a bucket, and Done is the rank
// below which its keys are finished. A continued import still compares those keys, but does not write them again, because
// a key that is missing may have been deleted and reaped since. A nil checkpoint records nothing.
type checkpoint struct {
	file     *os.File
	start    job.Position      // has the cluster and the input of this import
	finished map[uint64]uint64 // the rank that earlier runs have reached, by the hash of the bucket's name
}

// openCheckpoint opens or creates a checkpoint file. It rejects the file of another cluster or input.
func openCheckpoint(path string, start job.Position) (*checkpoint, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open the checkpoint: %w", err)
	}

	c := &checkpoint{file: f, start: start, finished: map[uint64]uint64{}}
	if err := c.loadOrInit(); err != nil {
		return nil, errors.Join(fmt.Errorf("use the checkpoint %s: %w; name another file to start a new import", path, err), f.Close())
	}
	return c, nil
}

// loadOrInit reads the saved positions, or writes the first line if the file is empty.
func (c *checkpoint) loadOrInit() error {
	switch info, err := c.file.Stat(); {
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return errors.New("the path is not a regular file")
	case info.Size() == 0:
		_, err = c.file.WriteString(c.start.String())
		return err
	}

	lines := bufio.NewScanner(c.file)
	for isFirst := true; lines.Scan(); isFirst = false {
		p, err := job.ParsePosition(lines.Text())
		if err != nil && !isFirst {
			continue // The line is torn, so its keys count as unfinished.
		}
		if err == nil {
			err = p.Check(c.start.Cluster, c.start.Input)
		}
		if err != nil {
			return err
		}

		if len(p.State) > 0 {
			c.finished[p.State[0]] = p.Done
		}
	}
	return lines.Err()
}

// finishedRank returns the rank below which earlier runs have finished the keys of a bucket.
func (c *checkpoint) finishedRank(bucket string) uint64 {
	if c == nil {
		return 0
	}
	return c.finished[job.HashInput(bucket)]
}

// advance records that the bucket's keys with a lower rank are finished.
func (c *checkpoint) advance(bucket string, rank uint64) error {
	if c == nil || rank <= c.finishedRank(bucket) {
		return nil
	}

	p := c.start
	p.Done = rank
	p.State = []uint64{job.HashInput(bucket)}
	_, err := fmt.Fprintf(c.file, "\n%s", p) // The previous line may be torn.
	return err
}

// close closes the file, and removes it unless a later run needs it.
func (c *checkpoint) close(isNeeded bool) error {
	if c == nil {
		return nil
	}
	if err := c.file.Close(); err != nil || isNeeded {
		return err
	}
	return os.Remove(c.file.Name())
}
