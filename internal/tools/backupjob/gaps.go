package backupjob

import (
	"slices"
	"strings"

	"cartwheel/client"
	"cartwheel/internal/base/humanize"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/tools/job"
)

// PartialError means that a job has finished, but that its result is incomplete. [Job.Notify] has
// received the details.
type PartialError struct {
	Gaps      []archive.Gap // of the backup that the job has written or restored
	Omissions []string      // a clause for each reason, including the gaps
}

func (e *PartialError) Error() string { return strings.Join(e.Omissions, "\n") }

// omit records a reason why the job's result is incomplete.
func (j *Job) omit(reason string) {
	j.mu.Lock()
	defer j.mu.Unlock()

	if !slices.Contains(j.omissions, reason) {
		j.omissions = append(j.omissions, reason)
	}
}

// conclude returns the result of a job that has finished writing or restoring the backup with the header h. Every path to
// success ends here.
func (j *Job) conclude(h archive.Header) error {
	if len(h.Gaps) > 0 {
		j.reportGaps(h.Gaps)
		j.omit("the backup is partial: objects may be missing from " + humanize.Plural(len(h.Gaps), "partition"))
	}
	if h.MayMissWrites {
		j.omit("the backup may miss acknowledged writes and deletes, because too many members could not be read " +
			"when it was taken; keep the older backups, and back up to a new directory when the cluster is healthy")
	}

	if len(j.omissions) == 0 {
		return nil
	}
	return &PartialError{h.Gaps, j.omissions}
}

// addGaps records gaps of the backup that is being written.
func (j *Job) addGaps(gaps []archive.Gap) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.gaps = append(j.gaps, gaps...)
}

// sortedGaps returns the recorded gaps in the order of their partitions.
func (j *Job) sortedGaps() []archive.Gap {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.SortedFunc(slices.Values(j.gaps), func(a, b archive.Gap) int { return a.Partition - b.Partition })
}

// reportGaps reports gaps to the operator, with one line for all partitions that share a reason.
func (j *Job) reportGaps(gaps []archive.Gap) {
	converted := make([]client.Gap, len(gaps))
	for i, gap := range gaps {
		converted[i] = client.Gap(gap)
	}
	for _, line := range job.DescribeGaps(converted) {
		j.Notify(line)
	}
}
