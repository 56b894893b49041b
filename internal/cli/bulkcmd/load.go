package bulkcmd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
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

Records are written concurrently, in no particular order. A record fails if its key has a different
value, unless you pass --replace. A key that already has the record's value counts as unchanged, so
you can repeat a load. A record from "cartwheel export" replaces the exported value, but fails if the
key has a newer one.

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
				position, err := job.ParsePosition(resume)
				if err != nil {
					return exit.Usagef("--resume %q: %v; copy the command that the load has printed, or run the load without --resume", resume, err)
				}
				l.Resume = &position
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
			l.FileBytes, l.Format = max(size, 0), fmt.Sprint(format)
			if l.FileSum, err = checksumFile(cmd.Context(), file, size); err != nil {
				return err
			}
			if l.Replace && !cmd.Flags().Changed("clients") {
				l.Clients, l.MaxBatches = replaceClients, defaultClients
			}
			// Larger batches could exceed a short timeout, and would store more records after an error.
			l.GrowBatches = !cmd.Flags().Changed("batch") && l.Put.Timeout == 0 && !l.StopOnError

			var content io.Reader = file
			if size > 0 {
				content = &unchangedReader{file: file, want: l.FileSum}
			}
			in, err := recordfile.NewReader(content, format)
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
			return runLoad(cmd, remote, &l, in, inputName(args[1]))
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
	f.StringVar(&format.Encoding, "encoding", "", "character encoding of a file that is not UTF-8 and has no byte-order mark, such as windows-1252")
	f.BoolVar(&l.Replace, "replace", false, "overwrite the existing values of keys")
	f.StringVar(&resume, "resume", "", "continue an interrupted load from the `point` that it has printed")
	f.BoolVar(&l.StopOnError, "stop-on-error", false, "stop at the first record that cannot be stored, after finishing the requests in flight")
	f.DurationVar(&l.RetryFor, "retry-for", time.Minute, "how long to keep retrying temporary failures before giving up")
	connect.AddRingAwareFlag(f)
	cmdutil.AddRequestFlags(f, &target, &l.Put.Quorum)
	cmdutil.AddWriteFlags(f, &l.Put.Quorum)
	return cmd
}

// runLoad runs the load with a progress display, and prints the totals and the failed records. It returns an error if
// the load stopped early, if any record failed, or if its reads may have missed a value. name describes the input.
func runLoad(cmd *cobra.Command, remote *connect.Remote, l *bulk.Loader, in bulk.Source, name string) error {
	stderr := cmd.ErrOrStderr()
	l.OnChunk = func() {
		if l.FileBytes >= longFileBytes || l.Progress().Counts[bulk.RecordsRead] > longInputRecords {
			position, _, _ := l.Position()
			output.WarnAboveProgress(stderr, "if this load is killed, %s", formatResumeCommand(cmd, remote.Endpoints, position))
			l.OnChunk = nil
		}
	}

	start := time.Now()
	stop := showJob(stderr, l.Progress, func(p job.Progress) string {
		line := formatLoadCounts(p, "%[2]d %[1]s") + ", " + formatLoadRate(p, time.Since(start))
		if position, _, ok := l.Position(); ok && !output.IsTerminal(stderr) {
			line += " (--resume " + position.String() + ")"
		}
		return line
	})
	err := l.Run(cmd.Context(), in)
	stop()

	position, isUseful, hasStarted := l.Position()
	if !hasStarted || errors.Is(err, bulk.ErrOtherLoad) {
		return err
	}

	p, elapsed := l.Progress(), time.Since(start)
	totals := fmt.Sprintf("%s (%v, %s)", formatLoadCounts(p, "%s %d"), elapsed.Round(10*time.Millisecond), formatLoadRate(p, elapsed))
	if _, printErr := fmt.Fprintln(cmd.OutOrStdout(), totals); printErr != nil {
		return printErr
	}
	failures, more := l.Failures()
	for _, f := range failures {
		output.Warn(stderr, "%s", f)
	}
	if more > 0 {
		output.Warn(stderr, "and %d more", more)
	}
	last, repeats := l.Input()
	if repeats.Count > 0 && p.Counts[bulk.RecordsStored] > 0 {
		output.Warn(stderr, "%s", formatRepeats(repeats, l.Replace))
	}
	if isUseful || cmd.Context().Err() != nil {
		output.Warn(stderr, "to continue the load, %s", formatResumeCommand(cmd, remote.Endpoints, position))
	}

	switch failed := p.Counts[bulk.RecordsFailed]; {
	case cmd.Context().Err() != nil:
		return fmt.Errorf("interrupted after %v, and earlier records may be missing too", last)
	case errors.Is(err, recordfile.ErrIncomplete) && failed == 0:
		output.Warn(stderr, "cartwheel: %s: %v", name, err)
		return exit.Code(exit.Partial)
	case err != nil && last == recordfile.Position{}:
		return fmt.Errorf("%s: %w", name, err)
	case err != nil:
		return fmt.Errorf("%s, after %v: %w", name, last, err)
	case failed > 0:
		return fmt.Errorf("%s: %d of %s could not be stored", name, failed, output.Plural(p.Counts[bulk.RecordsRead], "record"))
	case in.Bytes() == 0:
		output.Warn(stderr, "cartwheel: %s is empty; the program that has written it may have failed, or found nothing", name)
		return exit.Code(exit.Partial)
	case l.Gaps() != nil:
		return fmt.Errorf("the load could not compare its records with the values that only unreachable members have: %w", l.Gaps())
	}
	return remote.CheckComplete()
}

// formatLoadCounts lists the outcomes of a load's records. layout formats the name and the count of one outcome.
func formatLoadCounts(p job.Progress, layout string) string {
	text := fmt.Sprintf(layout, bulk.RecordsStored, p.Counts[bulk.RecordsStored])
	for _, c := range []job.Counter{bulk.RecordsFailed, bulk.RecordsUnchanged, bulk.RecordsExpired} {
		if p.Counts[c] > 0 || c == bulk.RecordsFailed {
			text += ", " + fmt.Sprintf(layout, c, p.Counts[c])
		}
	}
	return text
}

func formatLoadRate(p job.Progress, elapsed time.Duration) string {
	done := p.Counts[bulk.RecordsStored] + p.Counts[bulk.RecordsUnchanged] + p.Counts[bulk.RecordsExpired]
	return fmt.Sprintf("%.0f lines/s", float64(done)/max(elapsed, time.Millisecond).Seconds())
}
