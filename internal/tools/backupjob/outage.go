package backupjob

import (
	"context"
	"slices"
	"time"

	"cartwheel/client"
)

// fetchOutageAge returns for how long all the members that are down have been down, according to one
// node. It returns 0 if that is unknown, or if another problem, which may soon pass, can keep an owner from being read.
// An outage that the node reports as lasting counts as RetryFor.
// Concurrent calls also return 0, because one page is enough to make the whole job accept gaps.
func (j *Job) fetchOutageAge(ctx context.Context) time.Duration {
	if j.askingOutage.Swap(true) {
		return 0
	}
	defer j.askingOutage.Store(false)
	var status struct {
		Verdict struct {
			Findings []struct {
				client.Finding
				Lasting bool `json:"lasting"`
			} `json:"findings"`
		} `json:"verdict"`
	}
	if err := j.Client.GetJSON(ctx, "/cluster", nil, &status); err != nil {
		return 0
	}
	var ages []time.Duration
	for _, f := range status.Verdict.Findings {
		if f.Lasting {
			ages = append(ages, j.RetryFor)
			continue
		}
		switch f.Kind {
		case "not_ready", "silent", "link", "unsure":
			return 0
		case "away":
			if f.Since.IsZero() {
				return 0
			}
			ages = append(ages, time.Since(f.Since))
		}
	}
	if len(ages) == 0 {
		return 0
	}
	return max(0, slices.Min(ages))
}
