package backupjob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"cartwheel/internal/base/humanize"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/tools/job"
)

// errMayRevive refuses a backup of another cluster. Its reap epochs say nothing about this cluster, so no key can be judged.
var errMayRevive = errors.New("nothing was restored, because the backup comes from another cluster and this cluster has reaped tombstones, " +
	"so a key that is missing here may have been deleted on purpose; use --revive to restore all missing and deleted keys, " +
	"or restore into a new cluster")

// verifiedFile is an intact file of a backup.
type verifiedFile struct {
	path     string
	checksum uint32
}

// Restore restores the backup in a directory or a file. It verifies all files first, and restores
// nothing if one is corrupt. With SkipDamaged and an intact manifest, it restores the intact files
// of a directory. A pipe can be read only once, so it is restored as by [Job.RestoreStream].
//
// If the restore has finished, but has left anything out, the error is a *PartialError.
func (j *Job) Restore(ctx context.Context, path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("cannot find the backup: %w; specify the directory or file that \"cartwheel backup\" wrote", err)
	}
	if info.IsDir() {
		path = fileIn(path, manifestFile)
	} else if !info.Mode().IsRegular() {
		return readArchive(path, func(r *archive.Reader) error { return j.restoreUnverified(ctx, r) })
	}
	h, files, corrupt, err := j.verifyAll(ctx, path)
	if err == nil && len(corrupt) > 0 && !j.SkipDamaged {
		err = fmt.Errorf("%w\nuse --skip-damaged to restore the remaining files", joinFirstErrors(corrupt))
	}
	if err != nil {
		return fmt.Errorf("nothing was restored: %w", err)
	}
	for _, err := range corrupt {
		j.Notify(fmt.Sprintf("skipped: %v", err))
	}
	if len(corrupt) > 0 {
		j.omit(fmt.Sprintf("skipped %d of %d partitions, whose objects were not restored", len(corrupt), len(h.Files)))
	}

	if err := j.restoreBlocks(ctx, h, func(s *pageSender) error { return sendFiles(s, files) }); err != nil {
		return err
	}
	return j.conclude(h)
}

// sendFiles passes the blocks of the files to the sender.
func sendFiles(s *pageSender, files []verifiedFile) error {
	for _, f := range files {
		err := readArchive(f.path, func(r *archive.Reader) error {
			err := r.Blocks(s.add)
			if err == nil && r.Checksum() != f.checksum {
				return errors.New("the file was replaced during the restore")
			}
			return err
		})

		// The next file belongs to another partition, so its blocks could not join this table.
		if err = cmp.Or(err, s.flush()); err != nil {
			return err
		}
	}
	return nil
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
	j.setPhase("verifying the backup")
	defer j.setPhase("")

	first, err := verifyArchive(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%s is missing, so this directory is not a backup, or the backup is unfinished", path)
	}
	if err != nil {
		return h, nil, nil, err
	}
	files, total := []verifiedFile{{path, first.checksum}}, first.objects
	for p, checksum := range first.Files {
		if ctx.Err() != nil {
			return h, nil, nil, ctx.Err()
		}
		dir, _ := filepath.Split(path)
		file := partitionFile(cmp.Or(dir, "."), p)
		c, err := verifyArchive(file)
		if err == nil && c.checksum != checksum {
			err = fmt.Errorf("%s does not match the checksum in the backup's manifest", file)
		}
		if err != nil {
			corrupt = append(corrupt, err)
			continue
		}
		files, total = append(files, verifiedFile{file, c.checksum}), total+c.objects
		j.setPhase("verified " + humanize.Plural(len(files)-1, "file"))
	}
	j.Update(func(p *job.Progress) { p.Total = total })
	return first.Header, files, corrupt, nil
}

// RestoreStream restores an archive while reading it. If the archive is corrupt, the complete
// blocks before the corruption are restored. The error can be a [*PartialError], as for [Job.Restore].
func (j *Job) RestoreStream(ctx context.Context, in io.Reader) error {
	r, err := archive.NewReader(in)
	if err != nil {
		return fmt.Errorf("read the input: %w", err)
	}
	return j.restoreUnverified(ctx, r)
}

// restoreUnverified restores a single archive in one pass, without verifying it first. It rejects a
// manifest.
func (j *Job) restoreUnverified(ctx context.Context, r *archive.Reader) error {
	if len(r.Header.Files) > 0 {
		return errors.New("this file is only the manifest of a backup; pass the backup directory instead")
	}
	if err := j.restoreBlocks(ctx, r.Header, func(s *pageSender) error { return r.Blocks(s.add) }); err != nil {
		return err
	}
	return j.conclude(r.Header) // The gaps of a stream are known only at its end.
}

// restoreBlocks restores the bucket properties in h. It then calls feed, and concurrently restores the
// blocks that feed adds to the sender. It fails if the job is limited to one bucket and the backup has
// no objects from that bucket.
func (j *Job) restoreBlocks(ctx context.Context, h archive.Header, feed func(*pageSender) error) error {
	lossesBefore, err := j.fetchLosses(ctx)
	if err != nil {
		return err
	}

	// Restore the properties first, because n_val can be set only while a bucket is empty.
	first, err := j.restoreHeader(ctx, h)
	if err != nil {
		return err
	}

	sender := j.newPageSender(ctx, h, first)
	feedErr := feed(sender)
	requestErr := sender.wait() // If feed has failed, the blocks that it has added are still restored.
	if err := cmp.Or(context.Cause(ctx), requestErr, feedErr); err != nil {
		return err
	}

	if j.Bucket != "" && j.Progress().Counts[Objects] == 0 {
		if j.Prefix != "" {
			return fmt.Errorf("the backup contains no keys with the prefix %q in the bucket %q", j.Prefix, j.Bucket)
		}
		return fmt.Errorf("the backup contains no objects from the bucket %q", j.Bucket)
	}

	losses, err := j.fetchLosses(ctx)
	if slices.ContainsFunc(losses, func(id string) bool { return !slices.Contains(lossesBefore, id) }) {
		j.omit("the cluster has reported data loss during the restore, so restored keys may be missing again; repeat the restore")
	}
	return err
}

// fetchLosses returns the ids of the cluster's reports of data loss.
func (j *Job) fetchLosses(ctx context.Context) (ids []string, err error) {
	err = j.retryIfReachable(ctx, func() error {
		loss, err := j.Client.DataLoss(ctx)
		if err != nil {
			return err
		}
		for _, report := range loss.Reports {
			ids = append(ids, report.ID)
		}
		return nil
	})
	return ids, err
}

// restoreHeader restores the bucket properties in h, and tells the operator about them and about the backup's origin.
func (j *Job) restoreHeader(ctx context.Context, h archive.Header) (backup.Report, error) {
	origin, err := j.postRestore(ctx, blockHeader(h)) // This page has nothing to write.
	if err != nil {
		return origin, err
	}
	if origin.Foreign && origin.HasReaped && !j.Revive {
		return origin, errMayRevive
	}

	h.Gaps = nil // The nodes do not need the gaps.
	report, err := j.postRestore(ctx, h)
	if err != nil {
		return report, err
	}
	if report.Cluster != origin.Cluster {
		return report, errOtherCluster
	}

	if !h.Time.IsZero() {
		j.Notify("the backup was taken at " + h.Time.Format(time.RFC3339))
	}
	if report.Foreign {
		j.Notify("the backup comes from another cluster")
	}
	if report.Diverged {
		j.Notify("the backup comes from the other side of a split cluster")
	}
	for _, text := range report.Properties {
		j.Notify(text)
	}
	if report.OmitsProperties {
		j.omit(`some saved bucket properties are not in force; the messages above name them, and "cartwheel props" changes them`)
	}
	return report, nil
}

// recordReport adds the report for a restored page to the progress, and passes its keys to OnKey.
func (j *Job) recordReport(report backup.Report) error {
	if report.Counts[backup.Deleted]+report.Counts[backup.Reaped] > 0 {
		j.omit(`the keys listed as "deleted" or "reaped" were not restored, because they may have been deleted on purpose; ` +
			"use --revive to bring them back")
	}
	if report.Counts[backup.Rewritten] > 0 {
		j.omit(`the keys listed as "rewritten" keep another value than the saved one; to see the saved values, restore into a new cluster`)
	}

	j.mu.Lock()
	defer j.mu.Unlock()
	for outcome, n := range report.Counts {
		j.Add(Objects, n)
		j.Add(job.Counter(outcome), n)
		for _, path := range report.Keys[outcome] {
			if err := j.OnKey(outcome, path); err != nil {
				return err
			}
		}
	}
	return nil
}

func (j *Job) setPhase(phase string) {
	j.Update(func(p *job.Progress) { p.Phase = phase })
}
