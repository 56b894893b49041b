package backupjob

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/backup/archive"
)

// Restore restores the backup in a directory or a file. It verifies all files first, and restores
// nothing if one is corrupt. With SkipDamaged and an intact manifest, it restores the intact files
// of a directory and then returns an error.
//
// A pipe can be read only once, so it is restored as by [Job.RestoreStream]. A partial backup is
// restored too, and the error is then a *PartialError.
func (j *Job) Restore(ctx context.Context, path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("cannot find the backup: %w; specify the directory or file that \"cartwheel backup\" wrote", err)
	}
	if info.IsDir() {
		path = filepath.Join(path, manifestFile)
	} else if !info.Mode().IsRegular() {
		return readArchive(path, func(r *archive.Reader) error { return j.restoreUnverified(ctx, r) })
	}
	h, files, corrupt, err := j.verifyAll(ctx, path)
	j.reportGaps(h.Gaps)
	j.reportMissedWrites(h.MayMissWrites)
	if err == nil && len(corrupt) > 0 && !j.SkipDamaged {
		err = fmt.Errorf("%w\nuse --skip-damaged to restore the remaining files", joinFirstErrors(corrupt))
	}
	if err != nil {
		return fmt.Errorf("nothing was restored: %w", err)
	}
	for _, err := range corrupt {
		j.Notify(fmt.Sprintf("skipped: %v", err))
	}
	err = j.restoreBlocks(ctx, h, files, func(s *pageSender) error { return sendFiles(s, files) })
	if err == nil && len(corrupt) > 0 {
		return fmt.Errorf("skipped %d of %d partitions, whose objects were not restored", len(corrupt), len(h.Files))
	}
	return cmp.Or(err, errorForGaps(h.Gaps))
}

// joinFirstErrors joins the first ten errors, and counts the rest.
func joinFirstErrors(corrupt []error) error {
	const maxShown = 10
	if more := len(corrupt) - maxShown; more > 0 {
		return fmt.Errorf("%w\nand %d more", errors.Join(corrupt[:maxShown]...), more)
	}
	return errors.Join(corrupt...)
}

// verifyAll verifies the archive at path and, if it is a manifest, the partition files that it
// lists. It returns the archive's header, the intact files, and an error for each
// corrupt or missing partition file. err is set if the archive at path is itself unusable.
// verifyAll also sets Progress.Total to the number of objects in the intact files.
func (j *Job) verifyAll(ctx context.Context, path string) (h archive.Header, files []verifiedFile, corrupt []error, err error) {
	first, err := verifyArchive(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%s is missing, so this directory is not a backup, or the backup is unfinished", path)
	}
	if err != nil {
		return h, nil, nil, err
	}
	files, total := []verifiedFile{{path, first.objects, first.checksum}}, first.objects
	for p, checksum := range first.Files {
		if ctx.Err() != nil {
			return h, nil, nil, ctx.Err()
		}
		file := partitionFile(filepath.Dir(path), p)
		c, err := verifyArchive(file)
		if err == nil && c.checksum != checksum {
			err = fmt.Errorf("%s does not match the checksum in the backup's manifest", file)
		}
		if err != nil {
			corrupt = append(corrupt, err)
			continue
		}
		files, total = append(files, verifiedFile{file, c.objects, c.checksum}), total+c.objects
		j.updateProgress(func(p *Progress) { p.Verified++ })
	}
	j.updateProgress(func(p *Progress) { p.Total = total })
	return first.Header, files, corrupt, nil
}

// RestoreStream restores an archive while reading it. If the archive is corrupt, the complete
// blocks before the corruption are restored. A partial backup is restored too, and the error is
// then a [*PartialError].
func (j *Job) RestoreStream(ctx context.Context, in io.Reader) error {
	r, err := archive.NewReader(in)
	if err != nil {
		return fmt.Errorf("read the input: %w", err)
	}
	return j.restoreUnverified(ctx, r)
}

// restoreUnverified restores a single archive in one pass, without verifying it first. It rejects a
// manifest. If the archive has gaps, it reports them and returns a *PartialError.
func (j *Job) restoreUnverified(ctx context.Context, r *archive.Reader) error {
	if len(r.Header.Files) > 0 {
		return errors.New("this file is only the manifest of a backup; pass the backup directory instead")
	}
	err := j.restoreBlocks(ctx, r.Header, nil, func(s *pageSender) error { return r.Blocks(s.add) })
	j.reportGaps(r.Header.Gaps) // The gaps of a stream are known only at its end.
	j.reportMissedWrites(r.Header.MayMissWrites)
	return cmp.Or(err, errorForGaps(r.Header.Gaps))
}

// restoreBlocks first restores the bucket properties in h, and tells the operator about them and
// about the backup's origin. It then calls feed, and concurrently restores the blocks that feed adds
// to the sender. If those come from files, an interrupted restore is continued. restoreBlocks fails
// if the job is limited to one bucket and the backup has no objects from that bucket.
func (j *Job) restoreBlocks(ctx context.Context, h archive.Header, files []verifiedFile, feed func(*pageSender) error) error {
	h.Gaps = nil // The nodes do not need the gaps.
	// Restore the properties first, because n_val can be set only while a bucket is empty.
	first, err := j.postRestore(ctx, h)
	if err != nil {
		return err
	}
	if !h.Time.IsZero() {
		j.Notify("the backup was taken at " + h.Time.Format(time.RFC3339))
	}
	if first.Foreign {
		j.Notify("the backup comes from another cluster, so every key that this cluster does not have is restored; " +
			"a key that was deleted here comes back if its tombstone has been reaped")
	}
	if first.Diverged {
		j.Notify("the backup comes from the other side of a split cluster, so this cluster keeps its own linearizable values, " +
			"and keys that it may have deleted stay deleted; review the keys that are listed")
	}
	for _, text := range first.Properties {
		j.Notify(text)
	}

	positionPath := j.positionPath(files, first)
	start, hasSkippedSelection, err := j.findStart(ctx, positionPath, h, files)
	if err != nil {
		return err
	}
	j.updateProgress(func(p *Progress) {
		p.Done, p.Counts = start, map[backup.Outcome]int64{}
		j.lastReport = time.Now()
	})

	sender := j.newPageSender(ctx, h, first, start)
	finishPosition := j.keepPosition(positionPath, sender)
	feedErr := feed(sender)
	requestErr := sender.wait() // If feed has failed, the blocks that it has added are still restored.
	finishPosition(feedErr == nil && requestErr == nil)

	err = cmp.Or(context.Cause(ctx), requestErr, feedErr)
	if err == nil && j.Bucket != "" && j.Progress().Objects == 0 && !hasSkippedSelection {
		if j.Prefix != "" {
			return fmt.Errorf("the backup contains no keys with the prefix %q in the bucket %q", j.Prefix, j.Bucket)
		}
		return fmt.Errorf("the backup contains no objects from the bucket %q", j.Bucket)
	}
	return err
}

// postRestore sends a header and blocks to POST /restore, with retries, and returns the node's
// report.
func (j *Job) postRestore(ctx context.Context, h archive.Header, blocks ...archive.Block) (backup.Report, error) {
	return j.postRestoreWith(ctx, restoreMode{}, h, blocks...)
}

// restoreMode holds what distinguishes one request from the others of its restore.
type restoreMode struct {
	isDryRun  bool
	triesOnce bool // see request
}

func (j *Job) postRestoreWith(ctx context.Context, mode restoreMode, h archive.Header, blocks ...archive.Block) (report backup.Report, err error) {
	body, err := archive.Encode(h, blocks...)
	if err != nil {
		return report, err
	}
	// Properties affect the keys outside the prefix too, so properties that were reset must stay reset.
	keepsResets := j.Prefix != "" && len(h.Properties) > 0
	revive := j.Revive && !keepsResets
	query := url.Values{"revive": {strconv.FormatBool(revive)}, "dry_run": {strconv.FormatBool(j.DryRun || mode.isDryRun)}, "fast": {strconv.FormatBool(j.Fast)}}
	// The timeout exceeds the node's own limit of five minutes, so that the node can report the
	// cause.
	post := request{method: http.MethodPost, path: "/restore", query: query, body: body, timeout: 6 * time.Minute, triesOnce: mode.triesOnce}
	post.read = func(r io.Reader) error {
		report = backup.Report{}
		if err := json.NewDecoder(io.LimitReader(r, archive.MaxBytes)).Decode(&report); err != nil || report.Counts != nil {
			return err
		}
		return errors.New("the response is not a restore report")
	}
	err = j.sendWithRetries(ctx, post)
	return report, err
}

// recordReport adds the report for a restored page to the progress, and passes its keys to OnKey.
func (j *Job) recordReport(report backup.Report) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lastReport = time.Now()
	for outcome, n := range report.Counts {
		j.progress.Objects += n
		j.progress.Counts[outcome] += n
		for _, path := range report.Keys[outcome] {
			if err := j.OnKey(outcome, path); err != nil {
				return err
			}
		}
	}
	return nil
}
