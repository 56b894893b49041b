package check

import "slices"

// FeedCounts describes what the mirror of the workload feed has done.
type FeedCounts struct {
	Events   int `json:"events"`
	Requests int `json:"requests"` // each went to a random endpoint
	Gone     int `json:"gone"`     // how often the feed reported 410, after which the mirror started again
}

// FeedReport is the part of a [WorkloadReport] that only the workload feed has.
type FeedReport struct {
	FeedCounts
	EqualKeys int `json:"equal_keys"` // the keys whose state in the mirror equals their final state
}

// describeValues returns the ids and digests of the values in a fixed order.
func describeValues(values []ObservedValue) []string {
	all := make([]string, len(values))
	for i, v := range values {
		all[i] = v.ID + "/" + v.Digest
	}
	slices.Sort(all)
	return all
}

// mirrorEquals reports whether a complete mirror has the same values as a final read.
func mirrorEquals(mirrored, final *Op) bool {
	return mirrored.Outcome == outcomeOK && slices.Equal(describeValues(mirrored.Values), describeValues(final.Values))
}

// checkMirroredKey compares the mirror's last state of a key with final, which is the read that all endpoints agree on.
func (vf *verifier) checkMirroredKey(k *keyHistory, final *Op) {
	mirrored, isRecorded := vf.mirrored[k.key]
	at, cause := &Op{Workload: k.workload, Key: k.key, Client: finalClient, End: mirrored.End}, ""
	if mirrored.Error != "" {
		cause = "; the feed last reported: " + mirrored.Error
	}
	switch {
	case !isRecorded || mirrored.Outcome != outcomeOK:
		vf.addViolation(at, "unverified", "the mirror had not caught up with the change feed at the end%s", cause)
	case !mirrorEquals(&mirrored, final):
		vf.addViolation(at, "missed", "the mirror has the values %v, but the bucket has %v%s", describeValues(mirrored.Values), describeValues(final.Values), cause)
	default:
		vf.report.workloadReport(k.workload).Feed.EqualKeys++
	}
}
