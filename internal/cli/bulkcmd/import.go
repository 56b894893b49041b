package bulkcmd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/base/syncio"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/tools/bulk"
	"cartwheel/internal/tools/job"
)

const maxImportWorkers = 256

// importOptions are the flags of "import".
type importOptions struct {
	bulk.Importer
	address, keyFile string
	buckets          []string
	list             bulk.BucketList // empty if the buckets were named
}

// newImportCmd returns "import", which copies buckets from a running Riak cluster, and fails unless
// all keys match Riak afterwards.
func newImportCmd(remote *connect.Remote) *cobra.Command {
	var o importOptions
	cmd := &cobra.Command{
		Use:   "import --from-riak URL",
		Short: "Import buckets from a running Riak cluster",
		Long: `Copy buckets from Riak KV over HTTP, including values, siblings, content types and encodings,
metadata, links and index entries. Nothing is written to Riak. Each run imports one bucket type. If
the target bucket is empty, it also gets Riak's allow_mult, last_write_wins, n_val and quorums.
Counters, sets and maps are copied too, but HyperLogLog sketches cannot be converted.

An import is safe to repeat, because each key is compared before it is written. Keys that have a
different value in Cartwheel, or were deleted there, are reported and left unchanged unless you pass
--replace. The import lists each bucket five times, and reads every key from all of Riak's primary
replicas. The exit code is 7 if the lists disagree, a key does not match, or a key is only in Cartwheel.

While Riak still has writers, use --checkpoint for a quick first pass, which lists each bucket once
and reads from a quorum. Use --replace for the last pass, after you have stopped all writers. Add
--delete-surplus to remove the keys that were deleted in Riak. Unless you pass --keep-props, the
import raises max_value_bytes for a bucket with larger values.

See docs/operate/migrate-from-riak.md.`,
		Example: `  cartwheel import --from-riak http://riak1:8098 --checkpoint import.state
  cartwheel import --from-riak http://riak1:8098 --type shop --bucket carts --bucket orders --replace`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return exit.Usagef(`unexpected argument %q; import copies from Riak, and "cartwheel load BUCKET FILE" reads a file`, args[0])
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			switch {
			case o.address == "":
				return exit.Usagef("specify a Riak node, for example --from-riak http://riak1:8098")
			case o.Workers < 1 || o.Workers > maxImportWorkers:
				return exit.Usagef("--clients %d is not between 1 and %d", o.Workers, maxImportWorkers)
			case o.RetryFor < 0:
				return exit.Usagef("--retry-for %v must not be negative", o.RetryFor)
			case slices.Contains(o.buckets, ""):
				return exit.Usagef("--bucket must not be empty")
			case o.DeleteSurplus && !o.Replace:
				return exit.Usagef("--delete-surplus is only for the last pass; stop all writers, and add --replace")
			case cmd.Flags().Changed("keys-from") && (o.keyFile == "" || len(o.buckets) != 1):
				return exit.Usagef("--keys-from needs a file and exactly one --bucket")
			case o.DeleteSurplus && o.keyFile != "":
				return exit.Usagef("--delete-surplus cannot be combined with --keys-from, because the file may lack keys that Riak has")
			case o.DeleteSurplus && o.DryRun:
				return exit.Usagef("--dry-run compares only properties, so it cannot show what --delete-surplus would delete")
			case slices.Contains(remote.Endpoints, o.address) || slices.Contains(remote.Endpoints, strings.TrimPrefix(o.address, "http://")):
				return exit.Usagef("%s is both the source and the target; specify a Cartwheel node with --endpoint", o.address)
			}
			if o.From, err = bulk.NewRiak(o.address); err != nil {
				return exit.Usagef("--from-riak: %s", errmsg.Plain(err))
			}
			defer o.From.Close()
			return remote.WithClient(func(c *client.Client) error {
				o.Client = c
				err := o.run(cmd, remote.Endpoints)
				if gaps := o.Gaps(); gaps != nil {
					code := exit.Report(cmd.ErrOrStderr(), fmt.Errorf("the import could not list all keys in Cartwheel: %w", gaps))
					err = cmp.Or[error](err, exit.Code(code))
				}
				return cmp.Or(err, remote.CheckComplete())
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.address, "from-riak", "", "`URL` of the HTTP interface of a Riak node")
	f.StringArrayVar(&o.buckets, "bucket", nil, "`name` of a bucket to import; can be repeated (default: all buckets of the type)")
	f.StringVar(&o.Type, "type", "", `bucket type (default: the type "default")`)
	f.BoolVar(&o.Replace, "replace", false, "overwrite keys that have a different value in Cartwheel or were deleted there")
	f.BoolVar(&o.DeleteSurplus, "delete-surplus", false, "with --replace, delete the keys of the imported buckets that have no value in Riak")
	f.BoolVar(&o.DryRun, "dry-run", false, "only report the properties that cannot be kept and the command that creates the type, and write nothing")
	f.StringVar(&o.keyFile, "keys-from", "", "`file` with one percent-encoded key per line, for a bucket that Riak cannot list")
	f.BoolVar(&o.KeepProps, "keep-props", false, "do not copy bucket properties from Riak, and do not raise max_value_bytes")
	f.StringVar(&o.Checkpoint, "checkpoint", "", "make a quick first pass, and record in this `file` which keys a repeat must not write again")
	f.IntVar(&o.Workers, "clients", 32, "number of keys to import concurrently")
	f.DurationVar(&o.RetryFor, "retry-for", time.Minute, "how long to keep retrying temporary failures before giving up")
	connect.AddRingAwareFlag(f)
	return cmd
}

// run imports the selected buckets. It returns the exit code Partial if the import has reached its end, but the data does
// not match Riak.
func (o *importOptions) run(cmd *cobra.Command, endpoints []string) error {
	if o.keyFile != "" {
		file, err := os.Open(o.keyFile)
		if err != nil {
			return fmt.Errorf("open the file of keys: %w", err)
		}
		defer file.Close()
		o.KeyFile = file
	}
	if err := o.Start(cmd.Context()); err != nil {
		return errors.Join(err, o.Close(false))
	}

	mismatched, err := o.importBuckets(cmd)
	if props := o.MissingType(); props != nil {
		err = errors.Join(err, printTypeCommand(cmd, endpoints, o.Type, props))
	}
	if err = errors.Join(err, o.Close(err == nil)); err != nil {
		return err
	}

	var problem string
	switch {
	case mismatched > 0 && o.DryRun:
		return fmt.Errorf("%d of %s cannot be imported", mismatched, output.Plural(len(o.buckets), "bucket"))
	case mismatched > 0:
		problem = fmt.Sprintf("the data does not match Riak in %d of %s", mismatched, output.Plural(len(o.buckets), "bucket"))
	case o.list.Doubt != nil:
		problem = "buckets may be missing, because Riak has not listed them reliably"
	case o.list.Surplus > 0:
		problem = fmt.Sprintf("Cartwheel has %s that Riak lacks; drop a bucket that was emptied in Riak, "+
			"or name the buckets to import with --bucket", output.Plural(o.list.Surplus, "bucket"))
	default:
		return nil
	}
	output.Warn(cmd.ErrOrStderr(), "cartwheel: %s", problem)
	return exit.Code(exit.Partial)
}

// importBuckets imports the buckets one at a time, and prints a summary of each. If none were
// named, it first sets o.buckets to all of Riak's buckets of the type. It stops if a cluster is down,
// and returns the number of buckets that could not be verified to match Riak.
func (o *importOptions) importBuckets(cmd *cobra.Command) (mismatched int, err error) {
	stderr := cmd.ErrOrStderr()
	if !output.IsTerminal(stderr) {
		stderr = &syncio.Writer{W: stderr}
	}
	o.OnKeyError = func(key client.Key, cause error) {
		output.WarnAboveProgress(stderr, "%s: %s", output.Printable(key.String()), output.Printable(errmsg.Plain(cause)))
	}
	o.OnDelete = func(key client.Key) {
		output.WarnAboveProgress(stderr, "%s: deleted, because the key has no value in Riak", output.Printable(key.String()))
	}
	if len(o.buckets) == 0 {
		stop := showJob(stderr, o.Progress, func(job.Progress) string { return "listing Riak's buckets" })
		list, err := o.Buckets(cmd.Context())
		stop()
		if err != nil {
			return 0, err
		}
		o.buckets = list.Names
		o.list = list
		if list.Doubt != nil {
			list.Notes = append(list.Notes, list.Doubt.Error())
		}
		for _, note := range list.Notes {
			output.Warn(stderr, "%s", output.Printable(note))
		}
		output.Warn(stderr, "Riak has %s in the bucket type %s; use --type to import other bucket types",
			output.Plural(len(o.buckets), "bucket"), cmp.Or(o.Type, "default"))
	}
	for _, bucket := range o.buckets {
		name := output.Printable(client.Bucket{Type: o.Type, Name: bucket}.String())
		stop := showJob(stderr, o.Progress, func(p job.Progress) string {
			return fmt.Sprintf("%s: %d of %d listed keys", name, p.Done, p.Total)
		})
		p, err := o.Run(cmd.Context(), bucket)
		stop()
		for _, note := range append(p.Notes, importAdvice(p, o.DeleteSurplus)...) {
			output.Warn(stderr, "%s: %s", name, output.Printable(note))
		}
		if err != nil {
			output.Warn(stderr, "%s: the import stopped after %s; run the same command again to finish it", name, output.Plural(p.InRiak(), "key"))
			return mismatched, cmp.Or(cmd.Context().Err(), err)
		}
		if !p.Verified() {
			mismatched++
		}
		result := formatImportResult(p)
		if o.DryRun && p.Refused == nil {
			result = "dry run; compared the properties, and copied nothing"
		}
		if _, err := fmt.Fprintf(cmd.OutOrStdout(), "%s: %s\n", name, result); err != nil {
			return mismatched, err
		}
	}
	return mismatched, nil
}

// importAdvice says what to do about the problems that affect a bucket as a whole.
func importAdvice(p bulk.ImportResult, deletesSurplus bool) (advice []string) {
	if p.ListError != nil {
		advice = append(advice, p.ListError.Error()+"; if this happens again, name the bucket's keys with --keys-from")
	}
	if p.Unlisted > 0 {
		advice = append(advice, "Riak's lists disagree, so further keys may be missing; "+bulk.WaitForTransfers)
	}
	if p.Stale > 0 && !deletesSurplus {
		advice = append(advice, "delete the keys that are only in Cartwheel, or use --replace --delete-surplus to delete all of them")
	}
	return advice
}

// formatImportResult summarizes the import of one bucket.
func formatImportResult(p bulk.ImportResult) string {
	if p.Refused != nil && p.Failed > 0 {
		return output.Plural(p.Failed, "key") + " not imported: " + output.Printable(p.Refused.Error())
	}
	if p.Refused != nil {
		return "not imported: " + output.Printable(p.Refused.Error())
	}
	text := fmt.Sprintf("%s in Riak, %d in Cartwheel; %d copied", output.Plural(p.InRiak(), "key"), p.InCartwheel, p.Copied)
	for _, part := range []struct {
		n    int64
		what string
	}{
		{p.Same, "already present"}, {p.Siblings, "with siblings"}, {p.Deleted, "deleted in Riak"}, {p.Failed, "failed"},
		{p.Differ + p.Gone, "different and left unchanged (--replace overwrites them)"}, {p.InCartwheel - p.InRiak() + p.Gone, "only in Cartwheel"},
		{p.Removed, "deleted from Cartwheel"}, {p.Unlisted, "missing from a list of Riak"},
	} {
		if part.n > 0 {
			text += fmt.Sprintf(", %d %s", part.n, part.what)
		}
	}
	if p.ListError != nil {
		text += "; Riak's list is incomplete"
	}
	return text
}
