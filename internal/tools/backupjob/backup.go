package backupjob

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"cartwheel/internal/base/dirsync"
	"cartwheel/internal/data/backup/archive"
)

// fetchers is how many partitions are fetched at once.
const fetchers = 4

var errNoObject = errors.New("has no objects; check the bucket name and the bucket type")

// page is an answer of GET /backup.
type page struct {
	archive.Header
	blocks []archive.Block
}

// get asks for a page, which must be of the cluster if one is named.
func (j *Job) get(ctx context.Context, cluster string, query url.Values) (p page, err error) {
	err = j.do(ctx, request{method: http.MethodGet, path: "/backup", query: query, within: time.Minute, read: func(r io.Reader) (err error) {
		if p.Header, p.blocks, err = archive.ReadPage(r); err == nil && cluster != "" && p.Cluster != cluster {
			return errors.New("the response comes from a different cluster than the earlier responses")
		}
		return err
	}})
	return p, err
}

func (j *Job) begin(ctx context.Context) (archive.Header, error) {
	p, err := j.get(ctx, "", url.Values{})
	if err == nil && (p.Partitions < 1 || p.Partitions > 1<<16) {
		err = fmt.Errorf("the node reported an invalid number of partitions (%d)", p.Partitions)
	}
	j.update(func(now *Progress) { now.Total = int64(p.Partitions) })
	return p.Header, err
}

// getPage fetches a page of a partition. A partial backup accepts gaps only after one page has failed
// for RetryFor, so that a short outage still results in a complete backup.
func (j *Job) getPage(ctx context.Context, cluster string, partition int, after []byte, unless string) (page, error) {
	query := url.Values{"partition": {strconv.Itoa(partition)}, "after": {string(after)}, "unless": {unless}}
	if !j.degraded.Load() {
		p, err := j.get(ctx, cluster, query)
		_, lost := errors.AsType[dataLoss](err)
		if _, refused := errors.AsType[refusal](err); err == nil || refused && !lost || ctx.Err() != nil {
			return p, err
		}
		if !j.Partial {
			if _, ok := errors.AsType[unavailable](err); ok {
				err = fmt.Errorf("%w\nif you cannot fix this, use --partial to back up the data that can be read", err)
			}
			return p, err
		}
		j.degraded.Store(true)
	}
	query.Set("partial", "true")
	return j.get(ctx, cluster, query)
}

// copyPages writes the first page of a partition, and all that follow. If any page has a gap, it
// records and returns the first one.
func (j *Job) copyPages(ctx context.Context, partition int, p page, write func(...archive.Block) error) (gaps []archive.Gap, err error) {
	for err == nil {
		if len(gaps) == 0 && len(p.Gaps) > 0 {
			gaps = p.Gaps[:1]
			j.addGaps(gaps)
		}
		for _, b := range p.blocks {
			j.update(func(now *Progress) { now.Objects += int64(b.Count); now.Bytes += int64(len(b.Packed)) })
		}
		if err := write(p.blocks...); err != nil || len(p.Next) == 0 {
			return gaps, err
		}
		p, err = j.getPage(ctx, p.Cluster, partition, p.Next, "")
	}
	return gaps, err
}

func (j *Job) eachPartition(ctx context.Context, count int, do func(context.Context, int) error) error {
	err := inParallel(ctx, fetchers, func(hand func(int) error) (err error) {
		for p := 0; p < count && err == nil; p++ {
			err = hand(p)
		}
		return err
	}, func(ctx context.Context, p int) error {
		err := do(ctx, p)
		if err == nil {
			j.update(func(now *Progress) { now.Done++ })
		}
		return err
	})
	// With a mistyped name, a job would save nothing every night. With gaps, the name may be right.
	if err == nil && j.Bucket != "" && j.Progress().Objects == 0 && len(j.sortedGaps()) == 0 {
		return fmt.Errorf("the bucket %q %w", j.Bucket, errNoObject)
	}
	return err
}

// BackupStream writes a backup as one archive. After an error the archive has no end, so nobody takes it for a whole one.
func (j *Job) BackupStream(ctx context.Context, out io.Writer) error {
	h, err := j.begin(ctx)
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
		_, err = j.copyPages(ctx, p, first, func(blocks ...archive.Block) error {
			writing.Lock()
			defer writing.Unlock()
			return w.AddBlocks(blocks...)
		})
		return err
	})
	if err != nil {
		return err
	}
	gaps := j.sortedGaps()
	if err := w.CloseWithGaps(gaps); err != nil {
		return err
	}
	j.noteGaps(gaps)
	return partialError(gaps)
}

// Backup writes a backup into a directory, or finishes the one that was begun there. Partitions that are as in the directory
// since, if one is named, are taken from there. A file with a gap is never reused.
func (j *Job) Backup(ctx context.Context, dir, since string) error {
	h, err := j.begin(ctx)
	if err != nil {
		return err
	}
	// A missing parent may be a disk that is not mounted.
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	// Other errors are of file systems without locks, where a backup is still better than none.
	if err := syscall.Flock(int(d.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		return fmt.Errorf("another backup is writing to %s", dir)
	}
	if err := j.claim(d, &h); err != nil {
		return err
	}
	if since != "" {
		if earlier, err := verify(filepath.Join(since, manifestFile)); err != nil {
			j.Note(fmt.Sprintf("cannot use the earlier backup, so all partitions will be downloaded: %v", err))
			since = ""
		} else if earlier.Cluster != h.Cluster {
			j.Note("warning: " + since + " is a backup of another cluster. " +
				"If this cluster replaces a cluster that lost its data directories, keep that backup and restore it")
		} else if len(earlier.Gaps) > 0 {
			j.Note(since + " is a partial backup, so the following partitions will be downloaded again:")
			j.noteGaps(earlier.Gaps)
		}
	}
	h.Files = make([]uint32, h.Partitions)
	err = j.eachPartition(ctx, h.Partitions, func(ctx context.Context, p int) (err error) {
		h.Files[p], err = j.savePartition(ctx, h.Cluster, p, dir, since)
		return err
	})
	if errors.Is(err, errNoObject) {
		// The next try would go on with these empty files, or refuse them as those of another bucket.
		return errors.Join(err, discard(dir, h.Partitions))
	}
	if err != nil {
		return err
	}
	h.Gaps = j.sortedGaps()
	if err := finish(d, h); err != nil {
		return err
	}
	j.noteGaps(h.Gaps)
	return partialError(h.Gaps)
}

// directory is the open directory of a backup.
type directory interface {
	Name() string
	Sync() error
}

// finish writes the manifest, which marks the backup as finished.
func finish(d directory, h archive.Header) error {
	// A power failure must not leave the manifest without its files. If the file system cannot sync directories, a restore
	// still detects missing files.
	if err := dirsync.IfSupported(d); err != nil {
		return err
	}
	if err := writeHeader(filepath.Join(d.Name(), manifestFile), h); err != nil {
		return err
	}
	return errors.Join(dirsync.IfSupported(d), os.Remove(filepath.Join(d.Name(), unfinishedFile)))
}

// claim makes sure that a directory is empty, or has the beginning of the same backup. Then h gets the time of that.
func (j *Job) claim(d *os.File, h *archive.Header) error {
	names, err := d.Readdirnames(0)
	if err != nil {
		return err
	}
	path := filepath.Join(d.Name(), unfinishedFile)
	other := func(name string) bool {
		return name != "lost+found" && name != unfinishedFile+partSuffix && !strings.HasPrefix(name, ".")
	}
	switch {
	case slices.Contains(names, manifestFile):
		return fmt.Errorf("%s already contains a finished backup; back up to a new directory, and add --since %[1]s for an incremental backup", d.Name())
	case !slices.ContainsFunc(names, other):
		return writeHeader(path, *h)
	case !slices.Contains(names, unfinishedFile):
		return fmt.Errorf("%s contains files that are not part of a backup; use a new or empty directory", d.Name())
	}
	begun, err := verify(path)
	if err != nil {
		return err
	}
	if begun.Cluster != h.Cluster || !bytes.Equal(begun.Bucket, h.Bucket) {
		return fmt.Errorf("%s contains an unfinished backup of another cluster or of different buckets", d.Name())
	}
	h.Time = begun.Time
	j.Note("resuming the backup that was started at " + h.Time.Format(time.RFC3339))
	return nil
}

// savePartition sees to the file of a partition, and returns its checksum.
func (j *Job) savePartition(ctx context.Context, cluster string, p int, dir, since string) (checksum uint32, err error) {
	path, earlier := partitionFile(dir, p), partitionFile(since, p)
	if checksum, ok := j.reuse(path); ok {
		return checksum, nil
	}
	digest := ""
	if since != "" {
		j.noteUnusable(readFile(earlier, func(r *archive.Reader) error { digest = r.Header.Digest; return nil }))
	}
	first, err := j.getPage(ctx, cluster, p, nil, digest)
	if err == nil && digest != "" && first.Digest == digest {
		if checksum, ok := j.reuse(earlier); ok {
			return checksum, linkFile(earlier, path)
		}
		first, err = j.getPage(ctx, cluster, p, nil, "")
	}
	if err != nil {
		return 0, err
	}
	err = writeFile(path, func(f io.Writer) error {
		// The digest is of a moment before all pages. If it is the same later, nothing was written between them.
		w, err := archive.NewWriter(f, archive.Header{Cluster: cluster, Bucket: first.Bucket, Digest: first.Digest})
		if err != nil {
			return err
		}
		gaps, err := j.copyPages(ctx, p, first, w.AddBlocks)
		if err != nil {
			return err
		}
		err = w.CloseWithGaps(gaps)
		checksum = w.Checksum()
		return err
	})
	return checksum, err
}

// reuse counts a file as a part of the backup, if it is undamaged and has no gap.
func (j *Job) reuse(path string) (checksum uint32, ok bool) {
	c, err := verify(path)
	if err == nil && len(c.Gaps) > 0 {
		err = fmt.Errorf("%s is from a partial backup and may lack objects", path)
	}
	if j.noteUnusable(err); err == nil {
		j.update(func(p *Progress) { p.Reused++; p.Objects += c.objects; p.Bytes += c.bytes })
	}
	return c.checksum, err == nil
}

func (j *Job) noteUnusable(err error) {
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		j.Note(fmt.Sprintf("%v; downloading the partition again", err))
	}
}
