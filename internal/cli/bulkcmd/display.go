package bulkcmd

import (
	"fmt"
	"io"

	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/tools/job"
)

// showJob displays the progress of a job on w until stop is called: as one changing line on a terminal, and otherwise
// as a series of lines. describe returns the job's counts as text.
func showJob(w io.Writer, progress func() job.Progress, describe func(job.Progress) string) (stop func()) {
	var estimator output.Estimator
	return output.ShowTextProgress(w, func() string {
		p := progress()
		return formatJobLine(p, describe(p), estimator.Suffix(p.Done, p.Total))
	})
}

func formatJobLine(p job.Progress, counts, estimate string) string {
	line := counts + estimate
	if p.Phase != "" {
		line = fmt.Sprintf("%s (%s)", line, p.Phase)
	}
	if p.Retrying != nil {
		line += ", retrying: " + errmsg.Brief(p.Retrying)
	}
	return line
}
