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

// Restore restores a directory or a file. It reads all files first, and stores nothing if one is damaged. With
// SkipDamaged it restores the other files of a directory whose manifest is whole, and then returns an error. A pipe can be read
// only once: see [Job.RestoreStream]. A partial backup is restored too, and then the error is a *PartialError.
func (j *Job) Restore(ctx context.Context, path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("cannot find the backup: %w; specify the directory or file that \"cartwheel backup\" wrote", err)
	}
	if info.IsDir() {
		path = filepath.Join(path, manifestFile)
	} else if !info.Mode().IsRegular() {
		return readFile(path, func(r *archive.Reader) error { return j.restoreOnce(ctx, r) })
	}
	h, files, damaged, err := j.verifyAll(ctx, path)
	j.noteGaps(h.Gaps)
	if err == nil && len(damaged) > 0 && !j.SkipDamaged {
		err = fmt.Errorf("%w\nuse --skip-damaged to restore the remaining files", firstOf(damaged))
	}
	if err != nil {
		return fmt.Errorf("nothing was restored: %w", err)
	}
	for _, err := range damaged {
		j.Note(fmt.Sprintf("skipped: %v", err))
	}
	err = j.restore(ctx, h, func(hand func(archive.Block) error) error {
		for _, file := range files {
			if err := readFile(file, func(r *archive.Reader) error { return r.Blocks(hand) }); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil && len(damaged) > 0 {
		return fmt.Errorf("skipped %d of %d partitions, whose objects were not restored", len(damaged), len(h.Files))
	}
	return cmp.Or(err, partialError(h.Gaps))
}

// firstOf joins as many errors as one can read.
func firstOf(damaged []error) error {
	const most = 10
	if more := len(damaged) - most; more > 0 {
		return fmt.Errorf("%w\nand %d more", errors.Join(damaged[:most]...), more)
	}
	return errors.Join(damaged...)
}

// verifyAll reads an archive, and the files that it lists if it is a manifest. It returns the whole ones, and what is wrong with
// each other one.
func (j *Job) verifyAll(ctx context.Context, path string) (h archive.Header, files []string, damaged []error, err error) {
	first, err := verify(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%s is missing, so this directory is not a backup, or the backup is unfinished", path)
	}
	if err != nil {
		return h, nil, nil, err
	}
	files, total := []string{path}, first.objects
	for p, checksum := range first.Files {
		if ctx.Err() != nil {
			return h, nil, nil, ctx.Err()
		}
		file := partitionFile(filepath.Dir(path), p)
		c, err := verify(file)
		if err == nil && c.checksum != checksum {
			err = fmt.Errorf("%s does not match the checksum in the backup's manifest", file)
		}
		if err != nil {
			damaged = append(damaged, err)
			continue
		}
		files, total = append(files, file), total+c.objects
	}
	j.update(func(p *Progress) { p.Total = total })
	return first.Header, files, damaged, nil
}

// RestoreStream restores an archive as it is read. If it is damaged, the whole blocks before the damage are restored.
func (j *Job) RestoreStream(ctx context.Context, in io.Reader) error {
	r, err := archive.NewReader(in)
	if err != nil {
		return fmt.Errorf("read the input: %w", err)
	}
	return j.restoreOnce(ctx, r)
}

func (j *Job) restoreOnce(ctx context.Context, r *archive.Reader) error {
	if len(r.Header.Files) > 0 {
		return errors.New("this file is only the manifest of a backup; pass the backup directory instead")
	}
	err := j.restore(ctx, r.Header, r.Blocks)
	j.noteGaps(r.Header.Gaps) // The gaps of a stream are known only at its end.
	return cmp.Or(err, partialError(r.Header.Gaps))
}

func (j *Job) restore(ctx context.Context, h archive.Header, blocks func(hand func(archive.Block) error) error) error {
	h.Gaps = nil // With gaps the request would be in format 2, which nodes of an earlier version reject.
	// Properties come first: an n_val can be set only while its bucket is empty.
	first, err := j.post(ctx, h)
	if err != nil {
		return err
	}
	if !h.Time.IsZero() {
		j.Note("the backup was taken at " + h.Time.Format(time.RFC3339))
	}
	if first.Foreign {
		j.Note("the backup comes from another cluster, so every key that this cluster does not have is restored; " +
			"a key that was deleted here comes back if its tombstone has been reaped")
	}
	for _, text := range first.Properties {
		j.Note(text)
	}
	j.update(func(p *Progress) { p.Counts = map[backup.Outcome]int64{} })
	workers := 4
	if j.Fast {
		workers = 8
	}
	err = inParallel(ctx, workers, blocks, func(ctx context.Context, b archive.Block) error {
		report, err := j.post(ctx, archive.Header{Cluster: h.Cluster}, b)
		if err != nil {
			return err
		}
		return j.count(b, report)
	})
	if err == nil && j.Bucket != "" && j.Progress().Objects == 0 {
		return fmt.Errorf("the backup contains no objects from the bucket %q", j.Bucket)
	}
	return err
}

func (j *Job) post(ctx context.Context, h archive.Header, blocks ...archive.Block) (report backup.Report, err error) {
	body, err := archive.Encode(h, blocks...)
	if err != nil {
		return report, err
	}
	query := url.Values{"revive": {strconv.FormatBool(j.Revive)}, "dry_run": {strconv.FormatBool(j.DryRun)}, "fast": {strconv.FormatBool(j.Fast)}}
	// The node gives up after five minutes, and says why.
	err = j.do(ctx, request{method: http.MethodPost, path: "/restore", query: query, body: body, within: 6 * time.Minute, read: func(r io.Reader) error {
		report = backup.Report{}
		if err := json.NewDecoder(io.LimitReader(r, archive.MaxBytes)).Decode(&report); err != nil || report.Counts != nil {
			return err
		}
		return errors.New("the response is not a restore report")
	}})
	return report, err
}

func (j *Job) count(b archive.Block, report backup.Report) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.progress.Done += int64(b.Count)
	for outcome, n := range report.Counts {
		j.progress.Objects += n
		j.progress.Counts[outcome] += n
		for _, path := range report.Keys[outcome] {
			if err := j.Listed(outcome, path); err != nil {
				return err
			}
		}
	}
	return nil
}
