package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"time"

	"cartwheel/client"
	"cartwheel/internal/backup"
	"cartwheel/internal/backup/job"

	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"
)

func newBackupCmd(remote *remote) *cobra.Command {
	var (
		j     job.Job
		since string
	)
	cmd := &cobra.Command{
		Use:   "backup DIR|-",
		Short: "Save all objects of a running cluster",
		Long: `backup saves the objects of the whole cluster, with their clocks, siblings and tombstones, and the properties of
buckets and types. It writes into a new directory, or with "-" to the standard output. One node's address is enough.

The backup has every write that a write quorum had acknowledged when the backup began, or the command fails. What is written
meanwhile may be in it or not. After a failure the same command finishes the directory.

If too few owners of some partitions are up for longer than --retry-for, --partial saves what can be read. The command
then names these partitions, records them in the backup as gaps, and exits with code 7. Without gaps, --partial makes an
ordinary backup and exits with code 0.

While the cluster has data loss that is not acknowledged, backup fails, and --partial marks every partition as a gap.`,
		Example: `  cartwheel backup /backups/monday
  cartwheel backup /backups/tuesday --since /backups/monday
  cartwheel backup - --bucket carts > carts.cwb
  cartwheel backup /backups/outage --partial`,
		Args: arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			run := func() error { return j.Backup(cmd.Context(), args[0], since) }
			switch {
			case args[0] != "-":
			case since != "":
				return usagef("--since needs a directory to write to")
			case isTerminal(cmd.OutOrStdout()):
				return usagef("a backup is no text: send the output to a file or a pipe")
			default:
				run = func() error { return j.BackupStream(cmd.Context(), cmd.OutOrStdout()) }
			}
			return runBackupJob(cmd, remote, &j, savedText, run)
		},
	}
	cmd.Flags().StringVar(&since, "since", "", "directory of an earlier backup; unchanged partitions are linked or copied from there")
	cmd.Flags().BoolVar(&j.Partial, "partial", false, "save what can be read if too few owners are up; exit code 7 if the backup has gaps")
	addBackupFlags(cmd, &j)
	return cmd
}

func newRestoreCmd(remote *remote) *cobra.Command {
	var j job.Job
	cmd := &cobra.Command{
		Use:   "restore DIR|FILE|-",
		Short: "Merge a backup into a running cluster",
		Long: `restore merges a backup into a running cluster, the same or another one. It never replaces what was written since,
and can be repeated. Buckets and types without properties get those of the backup.

Keys that were deleted since stay deleted, and are listed on the standard output. --revive writes them anew.

Files are checked first: if one is damaged, nothing is stored without --skip-damaged. The standard input is restored
up to the damage.

A partial backup is restored as well. The command then names its gaps and exits with code 7, also with --dry-run.`,
		Example: `  cartwheel restore /backups/monday --dry-run
  cartwheel restore /backups/monday --bucket carts --revive
  cartwheel backup - | cartwheel restore - --fast --endpoint http://other:8098`,
		Args: arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			out := bufio.NewWriter(cmd.OutOrStdout())
			j.Listed = func(outcome backup.Outcome, path string) error {
				_, err := fmt.Fprintln(out, printable(string(outcome)+" "+path))
				return err
			}
			err := runBackupJob(cmd, remote, &j, func(p job.Progress) string { return restoredText(p, j.DryRun) }, func() error {
				if args[0] == "-" {
					return firstFailure(j.RestoreStream(cmd.Context(), cmd.InOrStdin()), out.Flush())
				}
				return firstFailure(j.Restore(cmd.Context(), args[0]), out.Flush())
			})
			finished := err == nil || errors.Is(err, codeError(exitPartial))
			if c := j.Progress().Counts; finished && c[backup.Deleted]+c[backup.Reaped] > 0 {
				warn(cmd.ErrOrStderr(), "deleted and reaped keys come back only with --revive")
			}
			return err
		},
	}
	f := cmd.Flags()
	f.BoolVar(&j.Revive, "revive", false, "write keys anew that are deleted now and have a value in the backup")
	f.BoolVar(&j.DryRun, "dry-run", false, "check the backup and say what would be done, but store nothing")
	f.BoolVar(&j.Fast, "fast", false, "do not keep to the pace of repair; clients may have to wait")
	f.BoolVar(&j.SkipDamaged, "skip-damaged", false, "restore the whole files of a directory although others are damaged or missing, and then fail")
	addBackupFlags(cmd, &j)
	return cmd
}

// firstFailure chooses between the error of a job and that of its output. A partial backup is not
// a failure, and must not hide one.
func firstFailure(ofJob, ofOutput error) error {
	if _, partial := errors.AsType[*job.PartialError](ofJob); partial {
		return cmp.Or(ofOutput, ofJob)
	}
	return cmp.Or(ofJob, ofOutput)
}

func addBackupFlags(cmd *cobra.Command, j *job.Job) {
	f := cmd.Flags()
	f.StringVar(&j.Bucket, "bucket", "", "only this bucket")
	f.StringVar(&j.Type, "type", "", "type of that bucket; none means the default type")
	f.DurationVar(&j.RetryFor, "retry-for", time.Minute, "how long to repeat a request that fails for a passing reason")
}

// runBackupJob runs a backup or restore, showing progress, and says how far it came.
func runBackupJob(cmd *cobra.Command, remote *remote, j *job.Job, text func(job.Progress) string, run func() error) error {
	switch {
	case j.RetryFor < 0:
		return usagef("--retry-for %v is negative", j.RetryFor)
	case j.Bucket == "" && (j.Type != "" || cmd.Flags().Changed("bucket")): // an empty variable must not revive all buckets
		return usagef("name a bucket with --bucket")
	case len(remote.endpoints) == 0:
		return usagef("--endpoint names no node")
	}
	if err := remote.with(func(*client.Client) error { return nil }); err != nil { // checks the endpoints
		return err
	}
	cfg, err := remote.config()
	if err != nil {
		return err
	}
	stderr, began := cmd.ErrOrStderr(), time.Now()
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConnsPerHost, transport.DisableCompression, transport.TLSClientConfig = 8, true, cfg.TLS.Clone()
	defer transport.CloseIdleConnections()
	j.HTTP, j.Endpoints, j.Token = &http.Client{Transport: transport}, cfg.Endpoints, cfg.Token
	if j.Token != "" { // a redirect could lead it away from TLS
		j.HTTP.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	}
	j.Note = func(text string) { warn(stderr, "%s", printable(text)) }
	trouble := func(p job.Progress) string { return counts{Waiting: p.Waiting}.trouble() }
	stop := follow(stderr, func(p job.Progress) { warn(stderr, "%s%s", text(p), trouble(p)) }, func() (func(job.Progress), func()) {
		bar := progressbar.NewOptions(100, progressbar.OptionSetWriter(stderr), progressbar.OptionSetWidth(20), progressbar.OptionClearOnFinish())
		return func(p job.Progress) {
			if bar.Describe(fmt.Sprintf("%d objects%.*s", p.Objects, len(waiting)+maxWaiting, trouble(p))); p.Total > 0 {
				_ = bar.Set64(100 * p.Done / p.Total) // see progressBar
			}
		}, func() { _ = bar.Clear() }
	}, j.Progress)
	err = run()
	stop()
	_, partial := errors.AsType[*job.PartialError](err)
	if p := j.Progress(); err == nil || partial {
		warn(stderr, "%s, in %v", text(p), time.Since(began).Round(10*time.Millisecond))
	} else if p.Objects > 0 {
		warn(stderr, "%s; the %s is not complete", text(p), cmd.Name())
	}
	if partial {
		warn(stderr, "cartwheel: %v", err)
		return codeError(exitPartial)
	}
	return err
}

func savedText(p job.Progress) string {
	s := fmt.Sprintf("saved %d objects, %.1f MiB, %d of %d partitions", p.Objects, float64(p.Bytes)/(1<<20), p.Done, p.Total)
	if p.Reused > 0 {
		s += fmt.Sprintf(" (%d reused)", p.Reused)
	}
	return s
}

func restoredText(p job.Progress, dry bool) string {
	s := fmt.Sprintf("%d objects: %d restored", p.Objects, p.Counts[backup.Restored])
	for _, o := range []backup.Outcome{backup.Revived, backup.Unchanged, backup.Deleted, backup.Reaped, backup.Rewritten} {
		if p.Counts[o] > 0 {
			s += fmt.Sprintf(", %d %s", p.Counts[o], o)
		}
	}
	if dry {
		return "dry run of " + s
	}
	return s
}
