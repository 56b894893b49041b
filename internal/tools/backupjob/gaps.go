package backupjob

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cartwheel/internal/base/humanize"
	"cartwheel/internal/data/backup/archive"
)

// PartialError means that a job has finished, but that the backup which it wrote or restored has
// gaps. [Job.Notify] has received the details.
type PartialError struct {
	Gaps []archive.Gap // at least one
}

func (e *PartialError) Error() string {
	return "the backup is partial: objects may be missing from " + humanize.Plural(len(e.Gaps), "partition")
}

// errorForGaps returns a *PartialError, or nil if there are no gaps.
func errorForGaps(gaps []archive.Gap) error {
	if len(gaps) == 0 {
		return nil
	}
	return &PartialError{gaps}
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
	var reasons []string
	partitions := map[string][]int{}
	for _, gap := range gaps {
		if partitions[gap.Reason] == nil {
			reasons = append(reasons, gap.Reason)
		}
		partitions[gap.Reason] = append(partitions[gap.Reason], gap.Partition)
	}
	for _, reason := range reasons {
		noun := "partition"
		if len(partitions[reason]) > 1 {
			noun = "partitions"
		}
		j.Notify(fmt.Sprintf("gap in %s %s: %s", noun, formatRanges(partitions[reason]), reason))
	}
}

// reportMissedWrites tells the operator if a backup is marked with archive.Header.MayMissWrites.
func (j *Job) reportMissedWrites(isMarked bool) {
	if isMarked {
		j.Notify("warning: this backup may miss acknowledged writes and deletes, because too many members could not be read " +
			"when it was taken; keep the older backups, and back up to a new directory when the cluster is healthy")
	}
}

// formatRanges joins sorted numbers, and writes three or more consecutive numbers as a range: "0-5,
// 7, 8".
func formatRanges(numbers []int) string {
	var parts []string
	for len(numbers) > 0 {
		n := 1
		for n < len(numbers) && numbers[n] == numbers[0]+n {
			n++
		}
		if n < 3 {
			parts, numbers = append(parts, strconv.Itoa(numbers[0])), numbers[1:]
		} else {
			parts, numbers = append(parts, fmt.Sprintf("%d-%d", numbers[0], numbers[n-1])), numbers[n:]
		}
	}
	return strings.Join(parts, ", ")
}
