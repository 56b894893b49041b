package backupjob

import (
	"context"
	"fmt"
	"strings"

	"cartwheel/internal/data/backup/archive"
)

// filterByPrefix returns a function that removes the keys without j.Prefix from a block, counts them as done, and submits
// the rest. Nodes never receive the other keys, so a node of any release restores only the prefix.
func (j *Job) filterByPrefix(ctx context.Context, submit func(archive.Block) error) func(archive.Block) error {
	if j.Prefix == "" {
		return submit
	}

	var codec archive.Codec
	namePrefix := archive.NamePrefix(j.Type, j.Bucket, j.Prefix)
	return func(b archive.Block) error {
		entries, err := codec.Unpack(b)
		if err != nil {
			return fmt.Errorf("unpack a block: %w", err)
		}

		var selected archive.Batch
		for _, e := range entries {
			if strings.HasPrefix(e.Name, namePrefix) {
				selected.Add(e)
			}
		}
		j.updateProgress(func(p *Progress) { p.Done += int64(len(entries) - len(selected.Entries)) })
		if len(selected.Entries) == 0 {
			return ctx.Err()
		}

		filtered, err := codec.Pack(&selected, b.ReapEpoch)
		if err != nil {
			return fmt.Errorf("pack the keys with the prefix: %w", err)
		}
		return submit(filtered)
	}
}
