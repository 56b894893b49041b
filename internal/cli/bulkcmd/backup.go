package bulkcmd

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/base/humanize"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/tools/backupjob"
	"cartwheel/internal/tools/job"
)

// newBackupCmd returns "backup", which saves a running cluster to a directory or to standard
// output, and exits with code 7 if the backup may be incomplete.
func newBackupCmd(remote *connect.Remote) *cobra.Command {
	var (
		j     backupjob.Job
		since string
	)
	cmd := &cobra.Command{
		Use:   "backup DIR|-",
		Short: "Back up a running cluster",
		Long: `Back up all objects, including their vector clocks, siblings and tombstones, and the properties of
buckets and bucket types. The backup is written to a new directory, or to standard output with "-".
The address of one node is enough.

A successful backup contains the writes that a majority of their key's owners had stored when the
backup started. Later writes may or may not be included. If a backup to a directory fails, run the
same command again, which downloads only the partitions that are missing or have changed.

If the members that cannot be read are enough for a write quorum, the backup can miss writes that
only they have. The command then records that in the backup, and exits with code 7. With --strict,
it fails after --retry-for instead, and leaves the backup unfinished.

If too few owners of some partitions are up for longer than --retry-for, the backup fails. With
--partial, the command instead saves the data that it can read, records those partitions as gaps,
and exits with code 7. While the cluster has unacknowledged data loss, a backup fails, and --partial
marks every partition as a gap.

See docs/operate/backup.md.`,
		Example: `  cartwheel backup /backups/monday
  cartwheel backup /backups/tuesday --since /backups/monday
  cartwheel backup - --bucket carts > carts.cwb
  cartwheel backup /backups/outage --partial`,
		Args: cmdutil.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			run := func() error { return j.Backup(cmd.Context(), args[0], since) }
			switch {
			case j.Strict && j.Partial:
				return exit.Usagef("--strict and --partial cannot be used together")
			case args[0] != "-":
			case since != "":
				return exit.Usagef("--since requires a backup directory and cannot be used with standard output")
			case output.IsTerminal(cmd.OutOrStdout()):
				return exit.Usagef("a backup is binary data and cannot be written to a terminal; redirect the output to a file or a pipe")
			default:
				run = func() error { return j.BackupStream(cmd.Context(), output.Unescaped(cmd.OutOrStdout())) }
			}
			return runBackupJob(cmd, remote, &j, formatBackupProgress, run)
		},
	}
	cmd.Flags().StringVar(&since, "since", "",
		"`directory` of an earlier backup of this cluster; unchanged partitions are linked or copied from it instead of being downloaded")
	cmd.Flags().BoolVar(&j.Partial, "partial", false, "if too few owners of a partition are up, save the data that can be read; "+
		"exit with code 7 if the backup is incomplete")
	cmd.Flags().BoolVar(&j.Strict, "strict", false, "leave the backup unfinished if unreachable members may have writes that it would miss")
	addBackupFlags(cmd, &j)
	return cmd
}

// newRestoreCmd returns "restore", which merges a backup into a running cluster, lists the keys
// that it did not restore, and exits with code 7 if it has left anything out.
func newRestoreCmd(remote *connect.Remote) *cobra.Command {
	var j backupjob.Job
	cmd := &cobra.Command{
		Use:   "restore DIR|FILE|-",
		Short: "Merge a backup into a running cluster",
		Long: `Merge a backup into a running cluster, which can be the original cluster or another one. A restore
never overwrites newer writes, and is safe to repeat. Buckets and bucket types that have no
properties get those from the backup. If a restore is interrupted, run the same command again.

Keys that were deleted after the backup stay deleted, and are listed on standard output. Use
--revive to bring them back. To undo one drop, add its --bucket and --prefix. A backup of another
cluster needs --revive once this cluster has reaped any tombstone.

Files are verified first. If a file is corrupt, nothing is restored unless you pass --skip-damaged.
A backup from standard input is restored up to the first corruption.

The command exits with code 7, even with --dry-run, if it leaves out a key or a property, or if the
backup itself may be incomplete.

See docs/operate/backup.md.`,
		Example: `  cartwheel restore /backups/monday --dry-run
  cartwheel restore /backups/monday --bucket carts --revive
  cartwheel restore /backups/monday --bucket config --prefix app/db/ --revive
  cartwheel backup - | cartwheel restore - --fast --endpoint http://other:8098`,
		Args: cmdutil.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			// An unset shell variable must not select, and possibly revive, the whole bucket.
			if cmd.Flags().Changed("prefix") && j.Prefix == "" {
				return exit.Usagef("--prefix is empty; omit it only to restore all keys in the bucket")
			}
			if j.Prefix != "" && j.Bucket == "" {
				return exit.Usagef("--prefix needs --bucket; specify the bucket whose keys you want to restore")
			}

			j.OnKey = func(outcome backup.Outcome, path string) error {
				_, err := fmt.Fprintln(cmd.OutOrStdout(), output.Printable(string(outcome)+" "+path))
				return err
			}
			return runBackupJob(cmd, remote, &j, func(p job.Progress) string { return formatRestoreProgress(p, j.DryRun) }, func() error {
				if args[0] == "-" {
					return j.RestoreStream(cmd.Context(), cmd.InOrStdin())
				}
				return j.Restore(cmd.Context(), args[0])
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&j.Prefix, "prefix", "", "restore only the keys of --bucket that start with this `text`")
	f.BoolVar(&j.Revive, "revive", false, "also restore keys that were deleted after the backup")
	f.BoolVar(&j.DryRun, "dry-run", false, "verify the backup and report what would be restored, without writing anything")
	f.BoolVar(&j.Fast, "fast", false, "do not throttle the restore, even if it slows down clients")
	f.BoolVar(&j.SkipDamaged, "skip-damaged", false, "restore the intact files even if others are corrupt or missing, and exit with code 7")
	addBackupFlags(cmd, &j)
	return cmd
}

// addBackupFlags adds the flags that "backup" and "restore" have in common.
func addBackupFlags(cmd *cobra.Command, j *backupjob.Job) {
	f := cmd.Flags()
	f.StringVar(&j.Bucket, "bucket", "", "include only this bucket")
	f.StringVar(&j.Type, "type", "", `bucket type of --bucket (default: the type "default")`)
	f.DurationVar(&j.RetryFor, "retry-for", time.Minute, "how long to keep retrying temporary failures before giving up")
}

// runBackupJob validates the flags, configures j's connection to the cluster, and calls run with a
// progress display. It prints a summary that format produces, and returns the exit code Partial as
// an error if the result is incomplete.
func runBackupJob(cmd *cobra.Command, remote *connect.Remote, j *backupjob.Job, format func(job.Progress) string, run func() error) error {
	switch {
	case j.RetryFor < 0:
		return exit.Usagef("--retry-for %v must not be negative", j.RetryFor)
	// An unset shell variable in --bucket must not select, and possibly revive, all buckets.
	case j.Bucket == "" && (j.Type != "" || cmd.Flags().Changed("bucket")):
		return exit.Usagef("specify a bucket name with --bucket")
	case len(remote.Endpoints) == 0:
		return exit.Usagef("--endpoint is empty; specify the URL of a node")
	}

	cfg, err := remote.ClientConfig()
	if err != nil {
		return err
	}
	stderr := cmd.ErrOrStderr()
	j.Notify = func(text string) { output.WarnAboveProgress(stderr, "%s", output.Printable(text)) }

	// Every page would repeat a node's warning.
	var warned sync.Once
	cfg.OnWarning = func(text string) { warned.Do(func() { j.Notify(text) }) }
	cfg.Retries = cmp.Or(len(cfg.Endpoints)-1, -1) // Each endpoint gets one attempt, and the job retries for --retry-for.
	if j.Client, err = client.New(cfg); err != nil {
		return exit.Usagef("%v", errmsg.Plain(err))
	}
	defer j.Client.Close()

	start := time.Now()
	stop := showJob(stderr, j.Progress, format)
	err = run()
	stop()

	p := j.Progress()
	partial, isPartial := errors.AsType[*backupjob.PartialError](err)
	if err != nil && !isPartial {
		if p.Counts[backupjob.Objects] > 0 {
			output.Warn(stderr, "%s; the %s is incomplete", format(p), cmd.Name())
		}
		if _, isUnavailable := errors.AsType[*client.QuorumError](err); isUnavailable {
			return errors.New(errmsg.Plain(err)) // This keeps the job's advice, and the exit code Failed.
		}
		return err
	}

	output.Warn(stderr, "%s, in %v", format(p), time.Since(start).Round(10*time.Millisecond))
	if !isPartial {
		return nil
	}
	for _, reason := range partial.Omissions {
		output.Warn(stderr, "cartwheel: %s", reason)
	}
	return exit.Code(exit.Partial)
}

func formatBackupProgress(p job.Progress) string {
	s := fmt.Sprintf("saved %s, %s, %d of %s",
		output.Plural(p.Counts[backupjob.Objects], "object"), humanize.Bytes(p.Counts[backupjob.Bytes]), p.Done, output.Plural(p.Total, "partition"))
	if reused := p.Counts[backupjob.Reused]; reused > 0 {
		s += fmt.Sprintf(" (%d reused)", reused)
	}
	return s
}

// formatRestoreProgress counts the objects of a restore by outcome. If dryRun is set, the text says
// that it describes a dry run.
func formatRestoreProgress(p job.Progress, dryRun bool) string {
	s := fmt.Sprintf("%s: %d restored", output.Plural(p.Counts[backupjob.Objects], "object"), p.Counts[job.Counter(backup.Restored)])
	for _, o := range []backup.Outcome{backup.Revived, backup.Unchanged, backup.Expired, backup.Deleted, backup.Reaped, backup.Rewritten} {
		if n := p.Counts[job.Counter(o)]; n > 0 {
			s += fmt.Sprintf(", %d %s", n, o)
		}
	}
	if dryRun {
		return "dry run of " + s
	}
	return s
}
