package bulkcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/tools/backupjob"
	"cartwheel/internal/tools/bulk"
	"cartwheel/internal/tools/recordfile"
)

const (
	defaultClients = 8  // a node processes 4 to 32 batches at a time, depending on its memory
	replaceClients = 32 // the default with --replace; only defaultClients of the requests may be batches
	maxClients     = 1024
	defaultBatch   = 100
	maxBatch       = 1000 // the limit that nodes enforce

	// From the size of such a file, or after this many records, a load says in advance
	// how to continue it, because a killed process cannot.
	longFileBytes    = 1 << 20
	longInputRecords = 1000

	siblingCountTimeout = 5 * time.Second // limits the search for siblings after a load
)

const loadHelp = `Load records from a file, or from standard input with "-". The format is detected automatically. It
can be JSON lines, a JSON array of objects, or CSV or TSV with a header row, in UTF-8 or UTF-16, and
can be compressed with gzip or zstd. Each JSON object or row is one record:

  {"key":"k1","value":"text"}                               stored as text/plain
  {"key":"k2","value":"<p>","content_type":"text/html"}
  {"key":"k3","value":{"a":1},"meta":{"source":"import"}}   stored as application/json
  {"key":"k4","value_base64":"AAEC"}                        stored as application/octet-stream
  {"key":"k5","datatype":"counter","value":7}               stored as a counter

  key,value                                                 a CSV header uses the same names
  k1,text

With --key, JSON objects that have no "value" are stored as documents, as with --columns.
The cells of a table are stored as text, unless --numbers names their columns. With --from, the
output of mongoexport, a DynamoDB export or scan, or CouchDB's _all_docs is stored as plain JSON
documents, which "cartwheel index add" can index. With --from consul or --from etcd, the output of
"consul kv export" or "etcdctl get -w json" is decoded, and stored under the same keys.

If the input shows that it is incomplete, its records are stored, and the exit code is 7.

Records are written concurrently, in no particular order. If a key already has a value, the new
value becomes a sibling unless you pass --replace. Records from "cartwheel export" carry a context,
so they replace the exported value but not a newer one. In a consistent type, a record fails if its
key has a different value, unless that value is the exported one or you pass --replace. In a bucket
with allow_mult=false, a loaded value replaces the existing value, even a newer one.

A record with a data type is compared with the key, so loading it twice changes nothing. Sets are
merged, and a counter that has another value is reported as a failure unless you pass --replace.

Temporary failures are retried without creating duplicates. Records that cannot be stored are listed
at the end, and the exit code is then 1. The load stops if no record could be stored for the
duration of --retry-for. It then prints the command that continues it, as it does after Ctrl-C.

See docs/develop/import-export.md.`

// newLoadCmd returns "load", which writes the records of a JSON, CSV or TSV file to a bucket, and
// fails if any record could not be stored.
func newLoadCmd(remote *connect.Remote) *cobra.Command {
	var (
		target client.Key
		format recordfile.Options
		resume string
		l      = bulk.Loader{Explain: errmsg.Full}
	)
	cmd := &cobra.Command{
		Use:   "load BUCKET FILE|-",
		Short: "Bulk-load records from a JSON, CSV or TSV file",
		Long:  loadHelp,
		Example: `  cartwheel load fruit fruit.jsonl
  cartwheel load people people.jsonl --key id
  cartwheel load people people.csv.gz --key id --columns
  cartwheel load towns towns.csv --key id --numbers height,population
  cartwheel load orders scan.json --from dynamodb --key customer,date
  consul kv export | cartwheel load config - --from consul
  cartwheel export fruit | cartwheel load fruit - --endpoint http://other:8098`,
		Args: cmdutil.RangeArgs(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if l.Clients < 1 || l.Clients > maxClients {
				return exit.Usagef("--clients %d is not between 1 and %d", l.Clients, maxClients)
			}
			if l.Batch < 1 || l.Batch > maxBatch {
				return exit.Usagef("--batch %d is not between 1 and %d", l.Batch, maxBatch)
			}
			if l.RetryFor < 0 {
				return exit.Usagef("--retry-for %v must not be negative", l.RetryFor)
			}
			format.CSVQuotes = cmd.Flags().Changed("literal-quotes") && !format.LiteralQuotes
			if err := checkFormat(cmd, format); err != nil {
				return err
			}
			if cmd.Flags().Changed("resume") {
				var err error
				if l.Resume, err = bulk.ParseResumePoint(resume); err != nil {
					return exit.Usagef("--resume %q: %v", resume, err)
				}
			}
			file, size, err := openInput(cmd, args[1])
			if _, other := os.Stat(args[0]); errors.Is(err, fs.ErrNotExist) && other == nil {
				return exit.Usagef("the file %s does not exist, but %s does, so the arguments may be swapped; usage: %s",
					args[1], args[0], cmd.UseLine())
			}
			if err != nil {
				return err
			}
			defer file.Close()
			c, err := remote.NewClient()
			if err != nil {
				return err
			}
			defer c.Close()
			if err := remote.CheckReachable(cmd.Context()); err != nil {
				return err
			}
			l.Client, l.Bucket, l.FromFile = c, client.Bucket{Type: target.Type, Name: args[0]}, size >= 0
			l.FileBytes = max(size, 0)
			if l.Replace && !cmd.Flags().Changed("clients") {
				l.Clients, l.MaxBatches = replaceClients, defaultClients
			}
			// Larger batches could exceed a short timeout, and would store more records after an error.
			l.GrowBatches = !cmd.Flags().Changed("batch") && l.Put.Timeout == 0 && !l.StopOnError
			in, err := recordfile.NewReader(file, format)
			if s, ok := errors.AsType[*recordfile.Suggestion](err); ok {
				return errors.New(formatSuggestion(cmd, inputName(args[1]), s))
			}
			if err != nil {
				return fmt.Errorf("%s: %w", inputName(args[1]), err)
			}
			if !in.IsPlainJSONLines() {
				output.Warn(cmd.ErrOrStderr(), "reading %s as %s", inputName(args[1]), in.Format())
			}
			if s := in.Suggestion(); s != nil {
				output.Warn(cmd.ErrOrStderr(), "%s", formatSuggestion(cmd, inputName(args[1]), s))
			}
			return runLoad(cmd, &l, in, inputName(args[1]), size)
		},
	}
	f := cmd.Flags()
	f.IntVar(&l.Clients, "clients", defaultClients, "number of concurrent requests; --replace raises the default to 32")
	f.IntVar(&l.Batch, "batch", defaultBatch, "number of records per request, at most 1000; the default grows up to 500 if the load is fast")
	f.StringVar(&format.Key, "key", "", "column, field or JSON Pointer of the key, or several with commas (default: key, or _id with --from mongodb or couchdb)")
	f.StringVar(&format.Value, "value", "", "column or field that contains the value; other columns are ignored (default: value)")
	f.BoolVar(&format.Columns, "columns", false, "store all columns except the key as one JSON object")
	f.StringSliceVar(&format.Numbers, "numbers", nil, "comma-separated `columns` of a table to store as numbers; implies --columns")
	f.StringVar(&format.Decimal, "decimal", "", "decimal separator for --numbers: point (1,234.5) or comma (1.234,5)")
	f.BoolVar(&format.LiteralQuotes, "literal-quotes", false, "keep the quotation marks of a table as text, for a TSV file that does not quote its fields; false confirms that it does")
	f.StringVar((*string)(&format.From), "from", "", "`database` that exported the file: mongodb, dynamodb, couchdb, consul or etcd")
	f.StringVar(&format.Encoding, "encoding", "", "character encoding of a file that is not UTF-8 or UTF-16, such as windows-1252")
	f.BoolVar(&l.Replace, "replace", false, "replace existing values instead of adding siblings")
	f.StringVar(&resume, "resume", "", "continue an interrupted load from the `point` that it has printed")
	f.BoolVar(&l.StopOnError, "stop-on-error", false, "stop at the first record that cannot be stored, after finishing the requests in flight")
	f.DurationVar(&l.RetryFor, "retry-for", time.Minute, "how long to keep retrying temporary failures before giving up")
	connect.AddRingAwareFlag(f)
	cmdutil.AddRequestFlags(f, &target, &l.Put.Quorum)
	cmdutil.AddWriteFlags(f, &l.Put.Quorum)
	return cmd
}

// openInput opens the named file, or standard input for "-". It also returns the size in bytes, or
// -1 if the size is unknown.
func openInput(cmd *cobra.Command, name string) (io.ReadCloser, int64, error) {
	if name == "-" {
		return io.NopCloser(cmdutil.NewInterruptibleReader(cmd.Context(), cmd.InOrStdin())), -1, nil
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err != nil || info.IsDir() {
		_ = f.Close() // the file was only read
		if err == nil {
			err = directoryError(name)
		}
		return nil, 0, err
	}
	if !info.Mode().IsRegular() {
		return struct {
			io.Reader
			io.Closer
		}{cmdutil.NewInterruptibleReader(cmd.Context(), f), f}, -1, nil
	}
	return f, info.Size(), nil
}

// directoryError returns the error for loading a directory, which points to "cartwheel restore" if
// the directory is a backup.
func directoryError(name string) error {
	if backupjob.IsBackupDir(name) {
		return fmt.Errorf(`%s is a Cartwheel backup; use "cartwheel restore" for backups`, name)
	}
	return fmt.Errorf("%s is a directory", name)
}

// inputName returns the name of the input for use in messages.
func inputName(file string) string {
	if file == "-" {
		return "standard input"
	}
	return file
}

// runLoad runs the load with a progress display, prints the totals and the failed records, and
// warns if the load has created siblings. It returns an error if the load stopped early or any
// record failed. name and size describe the input; size is in bytes, or -1 if it is unknown.
func runLoad(cmd *cobra.Command, l *bulk.Loader, in *recordfile.Reader, name string, size int64) error {
	stderr := cmd.ErrOrStderr()
	l.OnChunk = func() {
		if size >= longFileBytes || l.Progress().Read > longInputRecords {
			point, _, _ := l.ResumePoint()
			output.WarnAboveProgress(stderr, "if this load is killed, %s", formatResumeCommand(cmd, point))
			l.OnChunk = nil
		}
	}

	stop := showLoadProgress(stderr, size, func() loadProgress { return loadProgress(l.Progress()) }, func() string {
		if point, _, ok := l.ResumePoint(); ok {
			return " (--resume " + point.String() + ")"
		}
		return ""
	})
	err := l.Run(cmd.Context(), in)
	stop()
	if errors.Is(err, bulk.ErrOtherLoad) {
		return err
	}

	s := loadProgress(l.Progress())
	if _, printErr := fmt.Fprintf(cmd.OutOrStdout(), "stored %d, failed %d (%s)\n", s.Stored, s.Failed, s.formatSpeed()); printErr != nil {
		return printErr
	}
	if s.Skipped > 0 {
		output.Warn(stderr, "skipped %s that the interrupted load had finished", output.Plural(s.Skipped, "record"))
	}
	failures, more := l.Failures()
	for _, f := range failures {
		output.Warn(stderr, "%s", f)
	}
	if more > 0 {
		output.Warn(stderr, "and %d more", more)
	}
	if s.Repeats.Count > 0 && s.Stored > 0 {
		output.Warn(stderr, "%s", formatRepeats(s.Repeats, l.Replace))
	}
	if count := formatSiblingCount(cmd.Context(), l); count != "" {
		output.Warn(stderr, "%s", s.siblingAdvice(count, err == nil && s.Failed == 0))
	}

	point, hasGaps, hasStarted := l.ResumePoint()
	if !hasStarted {
		point = l.Resume
	}
	advice := s.reloadAdvice()
	if errors.Is(err, bulk.ErrEarlierRecordsMissing) {
		return fmt.Errorf("%s: %w", name, err)
	}
	if hasGaps || cmd.Context().Err() != nil {
		output.Warn(stderr, "to continue the load, %s", formatResumeCommand(cmd, point))
		advice = ""
	}

	switch {
	case cmd.Context().Err() != nil:
		return fmt.Errorf("interrupted after %v, and earlier records may be missing too", s.Last)
	case errors.Is(err, recordfile.ErrIncomplete) && s.Failed == 0:
		output.Warn(stderr, "cartwheel: %s: %v%s", name, err, advice)
		return exit.Code(exit.Partial)
	case err != nil && s.Last == recordfile.Position{}:
		return fmt.Errorf("%s: %w", name, err)
	case err != nil:
		return fmt.Errorf("%s, after %v: %w%s", name, s.Last, err, advice)
	case s.Failed > 0:
		return fmt.Errorf("%s: %d of %s could not be stored%s", name, s.Failed, output.Plural(max(s.Stored+s.Failed, s.Read), "record"), advice)
	}
	return nil
}

// formatSiblingCount asks the cluster, for at most siblingCountTimeout, how many loaded keys now
// have siblings. It returns a text such as "3" or "at least 3", or "" if it finds none.
func formatSiblingCount(ctx context.Context, l *bulk.Loader) string {
	ctx, cancel := context.WithTimeout(ctx, siblingCountTimeout)
	defer cancel()
	switch n, atLeast := l.Siblings(ctx); {
	case n == 0:
		return ""
	case atLeast:
		return fmt.Sprintf("at least %d", n)
	default:
		return strconv.Itoa(n)
	}
}
