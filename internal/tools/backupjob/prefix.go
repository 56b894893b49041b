package backupjob

import (
	"fmt"
	"strings"

	"cartwheel/internal/data/backup/archive"
)

// A blockFilter returns a block without its unwanted keys. The result's Count is 0 if none remain.
type blockFilter func(archive.Block) (archive.Block, error)

// newPrefixFilter returns the filter for j.Prefix. Nodes never receive the other keys, so a node of
// any release restores only the prefix.
func (j *Job) newPrefixFilter() blockFilter {
	if j.Prefix == "" {
		return keepAll
	}

	var codec archive.Codec
	namePrefix := archive.NamePrefix(j.Type, j.Bucket, j.Prefix)
	return func(b archive.Block) (archive.Block, error) {
		entries, err := codec.Unpack(b)
		if err != nil {
			return archive.Block{}, fmt.Errorf("unpack a block: %w", err)
		}

		var selected archive.Batch
		for _, e := range entries {
			if strings.HasPrefix(e.Name, namePrefix) {
				selected.Add(e)
			}
		}
		if len(selected.Entries) == 0 {
			return archive.Block{}, nil
		}

		filtered, err := codec.Pack(&selected, b.ReapEpoch)
		if err != nil {
			return archive.Block{}, fmt.Errorf("pack the keys with the prefix: %w", err)
		}
		return filtered, nil
	}
}

func keepAll(b archive.Block) (archive.Block, error) { return b, nil }
