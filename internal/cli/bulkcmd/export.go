package bulkcmd

import (
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/tools/bulk"
	"cartwheel/internal/tools/job"
	"cartwheel/internal/tools/recordfile"
)

// newExportCmd returns "export", which writes the objects of a bucket to standard output as JSON
// lines.
func newExportCmd(remote *connect.Remote) *cobra.Command {
	var (
		key    client.Key
		resume string
		e      bulk.Exporter
	)
	cmd := &cobra.Command{
		Use:   "export BUCKET",
		Short: "Export a bucket as JSON lines",
		Long: `Write the objects in a bucket to standard output, sorted by key, with one JSON object per line.
"cartwheel load" reads this format. Each line has the value or siblings, the content type, the
metadata and the context. Data that is not valid UTF-8 is encoded as base64. The line of a counter,
set, map or sketch has the data type and the value as JSON. On a terminal, all control characters
are written as JSON escapes.

An export is not a snapshot, so it may or may not include keys that are written or deleted while it
runs. Tombstones, bucket properties and write timestamps are not exported.

An incomplete export ends with a line that "cartwheel load" rejects. If the export has stopped early,
delete that line, and resume with the flags that the export has printed. The exit code is 7 if the
export has reached the end, but has skipped keys or may have missed writes.

See docs/develop/import-export.md.`,
		Example: `  cartwheel export fruit > fruit.jsonl
  cartwheel export fruit --prefix a | gzip > a.jsonl.gz
  cartwheel export fruit | cartwheel load fruit - --endpoint http://other:8098`,
		Args: cmdutil.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if e.RetryFor < 0 {
				return exit.Usagef("--retry-for %v must not be negative", e.RetryFor)
			}
			e.Bucket = client.Bucket{Type: key.Type, Name: args[0]}
			if cmd.Flags().Changed("resume") {
				position, err := job.ParsePosition(resume)
				if err != nil {
					return exit.Usagef("--resume: %v", err)
				}
				e.Resume = &position
			}

			err := remote.WithClient(func(c *client.Client) error {
				e.Client = c
				return runExport(cmd, &e)
			})
			if err == nil && e.Progress().Counts[bulk.Exported] == 0 {
				remote.NoteIfBucketIsElsewhere(cmd.Context(), e.Bucket)
			}
			return err
		},
	}
	f := cmd.Flags()
	f.StringVar(&e.List.Prefix, "prefix", "", "export only keys that start with this prefix")
	f.StringVar(&e.After, "after", "", "export only keys that sort after this key, to resume an export")
	f.StringVar(&resume, "resume", "", "`position` that a failed export has printed; refuses another cluster, bucket or --after")
	f.DurationVar(&e.RetryFor, "retry-for", time.Minute, "how long to keep retrying temporary failures before giving up")
	cmdutil.AddScopeFlag(f, &e.List.Scope)
	cmdutil.AddRequestFlags(f, &key, &e.Read.Quorum)
	cmdutil.AddReadFlags(f, &e.Read.Quorum)
	return cmd
}

// runExport writes the export to standard output, and prints the progress and a summary to standard
// error. After a failure, the summary says how to resume, if the last key is printable.
func runExport(cmd *cobra.Command, e *bulk.Exporter) error {
	// An export keeps so little memory that garbage collections would take a fifth of its CPU time.
	// These bytes are never touched, and only make the collections rarer.
	ballast := make([]byte, 16<<20)
	defer runtime.KeepAlive(ballast)

	stderr := cmd.ErrOrStderr()
	out := recordfile.NewBuffer(output.ForStoredText(cmd.OutOrStdout()))
	e.Out = recordfile.NewWriter(out)
	e.Describe = errmsg.Brief
	stop := func() {}
	// On a terminal, the progress display would be mixed with the exported lines.
	if !output.IsTerminal(cmd.OutOrStdout()) {
		stop = showJob(stderr, e.Progress, formatExportProgress)
	}
	err := e.Run(cmd.Context())
	stop()
	if failed := out.Flush(); failed != nil { // Flush also returns the error of an earlier write
		return fmt.Errorf("the export is incomplete because its output could not be written: %w", failed)
	}

	p := e.Progress()
	text := formatExportProgress(p)
	if err != nil {
		text += "; the export is incomplete"
	}
	if after, position, ok := e.ResumePoint(); err != nil && ok && output.Printable(after) == after {
		text += fmt.Sprintf(". To resume, delete its last line, and use --after %s --resume %s", output.ShellQuote(after), position)
	}
	output.Warn(stderr, "%s", text)

	if n := p.Counts[bulk.Oversized]; n > 0 {
		output.Warn(stderr, `warning: the export has %s with more than 16 MiB of siblings, starting with %q; "cartwheel load" cannot `+
			"store different siblings of that size, so merge them and export again, or take a backup", output.Plural(n, "key"), e.FirstOversized)
	}
	if errors.Is(err, bulk.ErrExportHasGaps) {
		exit.Report(stderr, e.Gaps())
		exit.Report(stderr, err)
		return exit.Code(exit.Partial)
	}
	return err
}

// formatExportProgress describes how many keys have been exported.
func formatExportProgress(p job.Progress) string {
	s := "exported " + output.Plural(p.Counts[bulk.Exported], "key")
	if n := p.Counts[bulk.WithSiblings]; n > 0 {
		s += fmt.Sprintf(", %d with siblings", n)
	}
	if n := p.Counts[bulk.Unexportable]; n > 0 {
		s += fmt.Sprintf(", and skipped %d", n)
	}
	return s
}
