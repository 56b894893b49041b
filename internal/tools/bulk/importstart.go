package bulk

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"cartwheel/internal/tools/job"
)

// Start reads the file of keys and the checkpoint, and writes nothing to the cluster. Call it before Buckets and Run,
// and call Close afterwards, even if Start fails.
func (m *Importer) Start(ctx context.Context) error {
	// This also verifies that the target is Cartwheel. Riak has the same default port and accepts the same writes, but has
	// no /cluster.
	cluster, err := m.ClusterID(ctx, m.RetryFor, m.Client)
	if err != nil {
		return err
	}

	var keysDigest uint64
	if m.KeyFile != nil {
		if keysDigest, err = m.spoolKeyFile(); err != nil {
			return err
		}
	}
	if m.Checkpoint == "" || m.DryRun {
		return nil
	}

	// Riak's lists are not part of the input, because writers keep changing them.
	input := job.HashInput(m.From.base, cmp.Or(m.Type, "default"), fmt.Sprint(m.KeepProps, keysDigest))
	m.checkpoint, err = openCheckpoint(m.Checkpoint, job.Position{Cluster: cluster, Input: input})
	return err
}

// spoolKeyFile reads the file of keys into m.fileKeys, and returns their digest.
func (m *Importer) spoolKeyFile() (digest uint64, err error) {
	if m.fileKeys, err = newKeySpool(); err != nil {
		return 0, err
	}
	if err := readKeyFile(m.KeyFile, m.fileKeys.add); err != nil {
		return 0, err
	}
	return m.fileKeys.digest()
}

// Close releases the import's files. It removes the checkpoint if the import has reached its end, unless a repeat without
// the checkpoint could bring back deleted keys.
func (m *Importer) Close(hasEnded bool) error {
	err := m.checkpoint.close(!hasEnded || m.hasGoneKeys)
	if m.fileKeys != nil {
		err = errors.Join(err, m.fileKeys.file.Close())
	}
	return err
}

// isQuick reports whether this is a first pass while Riak still has writers. Such a pass lists once and reads from a
// quorum, because several lists would disagree.
func (m *Importer) isQuick() bool { return m.Checkpoint != "" && !m.Replace }
