package backupjob

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/fsync"
	"cartwheel/internal/base/shellword"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/tools/job"
)

// fetchConcurrency is the number of partitions that are fetched concurrently.
const fetchConcurrency = 4

var errEmptyBucket = errors.New("has no objects; check the bucket name and the bucket type")

// writeTo adds the page's blocks to an archive, and marks the archive if the page may miss writes.
func (p page) writeTo(w *archive.Writer) error {
	if p.MayMissWrites {
		w.MarkMayMissWrites()
	}
	return w.AddBlocks(p.blocks...)
}

// fetchHeader fetches the header of a new backup, which gives the cluster's id and its number of
// partitions. It sets Progress.Total to that number.
func (j *Job) fetchHeader(ctx context.Context) (archive.Header, error) {
	var p page
	err := j.retryIfReachable(ctx, func() (err error) {
		p, err = j.fetchPage(ctx, "", url.Values{})
		if p.warning != "" && j.Strict {
			return job.Transient(fmt.Errorf("the backup could miss acknowledged writes: %s", p.warning))
		}
		return err
	})
	if err != nil {
		return archive.Header{}, err
	}
	if p.Partitions < 1 || p.Partitions > 1<<16 {
		return archive.Header{}, fmt.Errorf("the node reported an invalid number of partitions (%d)", p.Partitions)
	}

	// The node's properties may be outdated, or it cannot read the local writes of a zone.
	if p.warning != "" {
		j.Notify(p.warning)
		j.mayMissWrites.Store(true)
		p.MayMissWrites = true
	}

	j.Update(func(now *job.Progress) { now.Total = int64(p.Partitions) })
	return p.Header, nil
}

// getPage fetches the page of a partition that follows the position after, from the cluster with
// the given id. If the partition's digest equals unless, the page has no blocks.
//
// If j.Partial is set and a page fails for RetryFor or reports data loss, this and all later pages
// are requested with gaps allowed. A short outage therefore still results in a complete backup.
func (j *Job) getPage(ctx context.Context, cluster string, partition int, after []byte, unless string) (p page, err error) {
	query := url.Values{"partition": {strconv.Itoa(partition)}, "after": {string(after)}, "unless": {unless}}
	query.Set("strict", strconv.FormatBool(j.Strict))
	acceptsGaps := j.degraded.Load()
	if acceptsGaps {
		query.Set("partial", "true")
	}
	mayDegrade := j.Partial && !acceptsGaps

	err = j.Retry(ctx, j.RetryFor, func() error {
		p, err = j.fetchPage(ctx, cluster, query)

		// A partial backup does not wait again for the time that the owners have already been down.
		if mayDegrade && isUnavailable(err) && (j.degraded.Load() || j.fetchOutageAge(ctx) >= j.RetryFor) {
			return job.Permanent(err)
		}
		return err
	})

	switch {
	case mayDegrade && (isUnavailable(err) || errors.Is(err, backup.ErrDataLoss)):
		j.degraded.Store(true)
		return j.getPage(ctx, cluster, partition, after, unless)
	case isUnavailable(err) && !j.Partial && !j.Strict:
		return p, fmt.Errorf("%w\nif you cannot fix this, use --partial to back up the data that can be read", err)
	}
	return p, err
}

// copyPages writes the blocks of p, which is the first page of a partition, and then fetches and
// writes the remaining pages. It adds the blocks to the progress. If any page has a gap (data that
// could not be read), it records and returns the first gap.
func (j *Job) copyPages(ctx context.Context, partition int, p page, write func(page) error) (gaps []archive.Gap, err error) {
	for err == nil {
		if len(gaps) == 0 && len(p.Gaps) > 0 {
			gaps = p.Gaps[:1]
			j.addGaps(gaps)
		}
		if p.MayMissWrites {
			j.mayMissWrites.Store(true)
		}
		for _, b := range p.blocks {
			j.Add(Objects, int64(b.Count))
			j.Add(Bytes, int64(len(b.Packed)))
		}
		if err := write(p); err != nil || len(p.Next) == 0 {
			return gaps, err
		}
		p, err = j.getPage(ctx, p.Cluster, partition, p.Next, "")
	}
	return gaps, err
}

// eachPartition calls do for the partitions from 0 to count-1, up to fetchConcurrency at a time,
// and increments Progress.Done for each success. The first error cancels the remaining calls and is
// returned. If all calls succeed, but a backup of a single bucket has found no objects and has no
// gaps, the error wraps errEmptyBucket.
func (j *Job) eachPartition(ctx context.Context, count int, do func(context.Context, int) error) error {
	err := concurrent.Each(ctx, count, fetchConcurrency, func(ctx context.Context, p int) error {
		err := do(ctx, p)
		if err == nil {
			j.Update(func(now *job.Progress) { now.Done++ })
		}
		return err
	})
	// An empty bucket is an error, because a scheduled backup with a mistyped name would otherwise
	// silently save nothing. If there are gaps, the bucket's objects may be in them.
	if err == nil && j.Bucket != "" && j.Progress().Counts[Objects] == 0 && len(j.sortedGaps()) == 0 {
		return fmt.Errorf("the bucket %q %w", j.Bucket, errEmptyBucket)
	}
	return err
}

// BackupStream writes a backup to out as a single archive. After a failure the archive lacks its
// end marker, so it cannot be mistaken for a complete backup. After a [*PartialError], the archive
// is finished but incomplete.
func (j *Job) BackupStream(ctx context.Context, out io.Writer) error {
	h, err := j.fetchHeader(ctx)
	if err != nil {
		return err
	}
	w, err := archive.NewWriter(out, h)
	if err != nil {
		return err
	}
	var writing sync.Mutex
	err = j.eachPartition(ctx, h.Partitions, func(ctx context.Context, p int) error {
		first, err := j.getPage(ctx, h.Cluster, p, nil, "")
		if err != nil {
			return err
		}
		_, err = j.copyPages(ctx, p, first, func(next page) error {
			writing.Lock()
			defer writing.Unlock()
			return next.writeTo(w)
		})
		return err
	})
	if err != nil {
		return err
	}
	h.Gaps = j.sortedGaps()
	h.MayMissWrites = j.mayMissWrites.Load()
	if err := w.CloseWithGaps(h.Gaps); err != nil {
		return err
	}
	return j.conclude(h)
}

// Backup writes a backup into dir, or resumes the unfinished backup that dir contains. It creates
// dir but not its parents, and locks dir against other backups. It fails if dir contains a finished
// backup or unrelated files. After a [*PartialError], the backup is finished but incomplete.
//
// If since names the directory of an earlier backup, the files of unchanged partitions are linked
// or copied from there. A file with a gap is never reused. That backup must be of the same cluster.
func (j *Job) Backup(ctx context.Context, dir, since string) error {
	h, err := j.fetchHeader(ctx)
	if err != nil {
		return err
	}
	if since, err = j.checkBase(since, h.Cluster); err != nil {
		return err
	}
	if err := createBackupDir(dir); err != nil {
		return err
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	// Ignore other errors. They come from file systems without locks, where an unlocked backup is
	// better than none.
	if err := syscall.Flock(int(d.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		return fmt.Errorf("another backup is writing to %s", dir)
	}
	if err := j.prepareDir(d, h); err != nil {
		return err
	}
	h.Files = make([]uint32, h.Partitions)
	err = j.eachPartition(ctx, h.Partitions, func(ctx context.Context, p int) (err error) {
		h.Files[p], err = j.savePartition(ctx, h.Cluster, p, dir, since)
		return err
	})
	if errors.Is(err, errEmptyBucket) {
		// Remove the empty files. The next attempt could otherwise reject them as the backup
		// of another bucket.
		return errors.Join(err, removeUnfinishedBackup(dir, h.Partitions))
	}
	if err != nil {
		return err
	}
	h.Gaps = j.sortedGaps()
	h.MayMissWrites = j.mayMissWrites.Load()
	if err := finishBackup(d, h); err != nil {
		return err
	}
	return j.conclude(h)
}

// checkBase returns since if it is the directory of a backup whose files can be reused, and otherwise "".
func (j *Job) checkBase(since, cluster string) (string, error) {
	if since == "" {
		return "", nil
	}

	earlier, err := verifyArchive(fileIn(since, manifestFile))
	if err != nil {
		j.Notify(fmt.Sprintf("cannot use the earlier backup, so all partitions will be downloaded: %v", err))
		return "", nil
	}

	// Nodes that have started without their data directories form an empty cluster, whose backups must not replace the good ones.
	if earlier.Cluster != cluster {
		return "", fmt.Errorf("%s is a backup of another cluster, so nothing was saved; if the nodes have started without their data, "+
			"keep that backup and restore it; if you have moved to a new cluster, omit --since once", since)
	}
	if len(earlier.Gaps) > 0 {
		j.Notify(since + " is a partial backup, so the following partitions will be downloaded again:")
		j.reportGaps(earlier.Gaps)
	}
	return since, nil
}

// finishBackup writes the manifest, which marks the backup as finished, and removes the marker of
// the unfinished backup.
func finishBackup(d *os.File, h archive.Header) error {
	// A power failure must not leave the manifest without its files. If the file system cannot sync directories, a restore
	// still detects missing files.
	if err := fsync.IfSupported(d); err != nil {
		return err
	}
	if err := writeHeaderFile(fileIn(d.Name(), manifestFile), h); err != nil {
		return err
	}
	return errors.Join(fsync.IfSupported(d), os.Remove(fileIn(d.Name(), unfinishedFile)))
}

// prepareDir checks that d is empty or contains an unfinished backup of the same cluster and
// buckets. It marks an empty directory as an unfinished backup.
func (j *Job) prepareDir(d *os.File, h archive.Header) error {
	names, err := d.Readdirnames(0)
	if err != nil {
		return err
	}
	path := fileIn(d.Name(), unfinishedFile)
	isUnrelated := func(name string) bool {
		return name != "lost+found" && name != unfinishedFile+partSuffix && !strings.HasPrefix(name, ".")
	}
	switch {
	case slices.Contains(names, manifestFile):
		return fmt.Errorf("%s already contains a finished backup; back up to a new directory, and add --since %s for an incremental backup",
			d.Name(), shellword.Quote(d.Name()))
	case !slices.ContainsFunc(names, isUnrelated):
		return writeHeaderFile(path, h)
	case !slices.Contains(names, unfinishedFile):
		return fmt.Errorf("%s contains files that are not part of a backup; use a new or empty directory", d.Name())
	}
	unfinished, err := verifyArchive(path)
	if err != nil {
		return err
	}
	if unfinished.Cluster != h.Cluster || !bytes.Equal(unfinished.Bucket, h.Bucket) {
		return fmt.Errorf("%s contains an unfinished backup of another cluster or of different buckets", d.Name())
	}
	j.Notify("resuming the backup that was started at " + unfinished.Time.Format(time.RFC3339))
	return nil
}

// savePartition creates the file of partition p in dir, and returns its checksum. If the partition is
// unchanged, it keeps the file of an interrupted run or takes the file from since.
func (j *Job) savePartition(ctx context.Context, cluster string, p int, dir, since string) (checksum uint32, err error) {
	path := partitionFile(dir, p)
	earlier, digest := path, j.readDigest(path)
	if digest == "" && since != "" {
		earlier = partitionFile(since, p)
		digest = j.readDigest(earlier)
	}

	first, err := j.getPage(ctx, cluster, p, nil, digest)
	if err == nil && digest != "" && first.Digest == digest {
		// The file must have the page's mark, because it can be restored without its manifest.
		if file, ok := j.checkReusable(earlier); ok && (file.MayMissWrites || !first.MayMissWrites) {
			j.recordReuse(file, first.MayMissWrites)
			if earlier != path {
				err = linkOrCopy(earlier, path)
			}
			return file.checksum, err
		}
		first, err = j.getPage(ctx, cluster, p, nil, "")
	}
	if err != nil {
		return 0, err
	}
	err = writeFileAtomic(path, func(f io.Writer) error {
		// The digest was computed before any page was read. If a later backup sees the same digest,
		// no write happened between the pages either, so the file can be reused.
		w, err := archive.NewWriter(f, archive.Header{Cluster: cluster, Bucket: first.Bucket, Digest: first.Digest, Removed: first.Removed})
		if err != nil {
			return err
		}
		gaps, err := j.copyPages(ctx, p, first, func(next page) error { return next.writeTo(w) })
		if err != nil {
			return err
		}
		err = w.CloseWithGaps(gaps)
		checksum = w.Checksum()
		return err
	})
	return checksum, err
}

// readDigest returns the digest in the header of a partition's file, or "" if there is none.
func (j *Job) readDigest(path string) (digest string) {
	j.reportUnusableFile(readArchive(path, func(r *archive.Reader) error {
		digest = r.Header.Digest
		return nil
	}))
	return digest
}

// checkReusable reports whether the file at path is intact and has no gap.
func (j *Job) checkReusable(path string) (archiveSummary, bool) {
	file, err := verifyArchive(path)
	if err == nil && len(file.Gaps) > 0 {
		err = fmt.Errorf("%s is from a partial backup and may lack objects", path)
	}
	j.reportUnusableFile(err)
	return file, err == nil
}

// recordReuse adds a reused file to the progress, and marks the backup if the file may miss writes.
func (j *Job) recordReuse(file archiveSummary, mayMissWrites bool) {
	j.Add(Reused, 1)
	j.Add(Objects, file.objects)
	j.Add(Bytes, file.bytes)
	if mayMissWrites {
		j.mayMissWrites.Store(true)
	}
}

// reportUnusableFile tells the operator why an existing file cannot be reused. It ignores a nil
// error and a missing file.
func (j *Job) reportUnusableFile(err error) {
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		j.Notify(fmt.Sprintf("%v; downloading the partition again", err))
	}
}
