package backupjob

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/stabletext"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/backup/archive"
)

// A restore from files saves its position in a small file, and deletes that file when it has
// finished. A repeat of an interrupted restore skips the objects before the position. Losing the file
// only costs time, but trusting it wrongly would leave keys out. The file therefore applies only to
// the same backup, cluster and options, and only if the cluster still has a sample of those objects.

const (
	saveInterval = time.Second
	// maxPositionAge ends the use of a position. A later restore is probably a new job.
	maxPositionAge = 7 * 24 * time.Hour
	// objectsPerSample is the distance between the sampled blocks within one file.
	objectsPerSample = 1 << 20
)

// verifiedFile is an intact file of a backup.
type verifiedFile struct {
	path     string
	objects  int64
	checksum uint32
}

// errEnoughBlocks ends the reading of a file early.
var errEnoughBlocks = errors.New("no further blocks are needed")

// readBlocks calls visit for the blocks of a file whose first object has the position start.
func (f verifiedFile) readBlocks(start int64, visit func(b archive.Block, position int64) error) error {
	err := readArchive(f.path, func(r *archive.Reader) error {
		position := start
		return r.Blocks(func(b archive.Block) error {
			err := visit(b, position)
			position += int64(b.Count)
			return err
		})
	})
	if errors.Is(err, errEnoughBlocks) {
		return nil
	}
	return err
}

// positionPath returns the file for the position of a restore of files into the cluster that has
// sent first. It returns "" if the restore saves no position.
func (j *Job) positionPath(files []verifiedFile, first backup.Report) string {
	if j.StateDir == "" || j.DryRun || len(files) == 0 {
		return ""
	}

	cluster := cmp.Or(first.Cluster, strings.Join(j.Endpoints, " "))
	identity := stabletext.Format("%q %q %q %q %t", cluster, j.Type, j.Bucket, j.Prefix, j.Revive)
	for _, f := range files {
		identity = fmt.Appendf(identity, " %d %d", f.objects, f.checksum)
	}

	sum := sha256.Sum256(identity)
	return filepath.Join(j.StateDir, fmt.Sprintf("restore-%x", sum[:12]))
}

// findStart returns the position at which the restore starts, and tells the operator if that is not
// the beginning. hasSelected reports whether any skipped object belongs to the job's bucket and prefix.
func (j *Job) findStart(ctx context.Context, path string, h archive.Header, files []verifiedFile) (start int64, hasSelected bool, err error) {
	if path == "" {
		return 0, false, nil
	}

	// A file that cannot be seen, for example without a home directory, was not written either.
	info, statErr := os.Stat(path)
	if isRecent := statErr == nil && time.Since(info.ModTime()) < maxPositionAge; !isRecent {
		return 0, false, nil
	}

	text, err := os.ReadFile(path)
	if err == nil {
		start, err = strconv.ParseInt(string(text), 10, 64)
	}
	if err != nil || start < 0 || start > j.Progress().Total {
		j.Notify(fmt.Sprintf("starting from the beginning, because %s does not contain the position of an earlier restore", path))
		return 0, false, nil
	}

	sample, err := j.compareSample(ctx, h, files, start)
	if err != nil {
		return 0, false, err
	}
	if sample.lacksObjects {
		j.Notify("starting from the beginning, because the cluster no longer has all that the interrupted restore had finished")
		return 0, false, nil
	}

	j.Notify(fmt.Sprintf("continuing an interrupted restore after %d objects, whose keys are not counted or listed again; "+
		"to start from the beginning instead, delete %s", start, path))
	return start, sample.hasBlocks, nil
}

type sampleResult struct {
	hasBlocks    bool
	lacksObjects bool // a restore of the sample would write something
}

// compareSample makes a dry run of the first selected block of each file, and of further blocks at
// long intervals, as far as those blocks precede the position end.
func (j *Job) compareSample(ctx context.Context, h archive.Header, files []verifiedFile, end int64) (result sampleResult, err error) {
	filter := j.newSelectionFilter()

	for start := int64(0); len(files) > 0 && start < end && !result.lacksObjects; files = files[1:] {
		fileEnd := min(end, start+files[0].objects)
		nextSample := start

		err := files[0].readBlocks(start, func(b archive.Block, position int64) error {
			if max(position, nextSample) >= fileEnd || result.lacksObjects {
				return errEnoughBlocks
			}
			if position < nextSample {
				return nil
			}

			selected, err := filter(b)
			if err != nil || selected.Count == 0 {
				return cmp.Or(err, ctx.Err())
			}

			report, err := j.postRestoreWith(ctx, restoreMode{isDryRun: true}, blockHeader(h), selected)
			result.hasBlocks = true
			result.lacksObjects = report.Counts[backup.Restored]+report.Counts[backup.Revived] > 0
			nextSample = position + objectsPerSample
			return err
		})
		if err != nil {
			return sampleResult{}, err
		}
		start += files[0].objects
	}
	return result, nil
}

// sendFiles passes the blocks of the files to the sender, from the sender's position on.
func sendFiles(s *pageSender, files []verifiedFile) error {
	var start int64
	for _, f := range files {
		if start+f.objects > s.position {
			err := f.readBlocks(start, func(b archive.Block, position int64) error {
				if position < s.position {
					return nil
				}
				return s.add(b)
			})

			// The next file belongs to another partition, so its blocks could not join this table.
			if err = cmp.Or(err, s.flush()); err != nil {
				return err
			}
		}
		start += f.objects
	}
	return nil
}

// keepPosition saves the sender's position at path until finish is called. finish then deletes the
// file if the restore is complete, and otherwise saves the last position.
func (j *Job) keepPosition(path string, s *pageSender) (finish func(isComplete bool)) {
	if path == "" {
		return func(bool) {}
	}

	saved, hasFailed := int64(-1), false
	save := func() {
		position, _ := s.finished.Position()
		if position == saved || hasFailed {
			return
		}

		if err := writePosition(path, position); err != nil {
			hasFailed = true
			j.Notify(fmt.Sprintf("a repeat of this restore would start from the beginning, because its position cannot be saved: %v", err))
		}
		saved = position
	}

	save() // A position that findStart has refused must not outlast the first restored block.

	stop := concurrent.Start(context.Background(), func(ctx context.Context) {
		for timeutil.Sleep(ctx, saveInterval) == nil {
			save()
		}
	})

	return func(isComplete bool) {
		stop()
		if !isComplete {
			save()
			return
		}

		if err := removePosition(path); err != nil {
			j.Notify(fmt.Sprintf("delete the file %s, or a later restore will skip objects: %v", path, err))
		}
	}
}

func writePosition(path string, position int64) error {
	if position == 0 {
		return removePosition(path)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}

	return writeFileAtomic(path, func(w io.Writer) error {
		_, err := fmt.Fprint(w, position)
		return err
	})
}

// removePosition deletes the file if it can be seen, which is the only case in which it has an effect.
func removePosition(path string) error {
	if _, err := os.Lstat(path); err == nil {
		return os.Remove(path)
	}
	return nil
}
