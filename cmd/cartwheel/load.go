package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"
	"time"

	"cartwheel/client"
	"cartwheel/internal/bulk"
	"cartwheel/internal/records"

	"github.com/spf13/cobra"
)

const (
	defaultClients = 8  // a node takes 32 batches at a time
	replaceClients = 32 // as many records, without batches
	maxClients     = 1024
	defaultBatch   = 100
	maxBatch       = 1000 // of the nodes

	heldWithin = 5 * time.Second // what load may take to find out which keys have siblings
)

func newLoadCmd(remote *remote) *cobra.Command {
	var (
		target client.Key
		form   records.Options
		l      = bulk.Loader{Explain: sentence}
	)
	cmd := &cobra.Command{
		Use:   "load BUCKET FILE|-",
		Short: "Store many values from a file",
		Long: `load stores the records of a file, or of the standard input. It finds out what the file is, and says
it: JSON lines, a JSON array of objects, or a table with a header (CSV or TSV; commas, semicolons or tabs),
plain or compressed (gzip, zstd), in UTF-8 or UTF-16. A record is an object or a row:

  {"key":"k1","value":"text"}                                  stored as text/plain
  {"key":"k2","value":"<p>","content_type":"text/html"}
  {"key":"k3","value":{"a":1},"meta":{"source":"import"}}      other JSON is stored as it is, application/json
  {"key":"k4","value_base64":"AAEC"}                           bytes, application/octet-stream

  key,value                                                    the same names in a header; cells are texts
  k1,text

--key and --value name other columns; --columns stores all columns but the key as one JSON object.
Lines of "cartwheel export" may have siblings, and a context: the value replaces what was exported,
and nothing newer.

Records are stored concurrently and in no particular order, many in one request (--batch), and each
for itself. Each is a write without context, so a key that holds a value gets a sibling; with
--replace its context is read first, so that the value is replaced, and of records with one key the last
one stays. A write that fails for a passing reason is repeated under the same request id, which stores
it once. A record that cannot be stored is counted and named at the end, and the exit code is 1.
When nothing at all could be stored for the time of --retry-for, load gives up.`,
		Example: `  cartwheel load fruit fruit.jsonl
  cartwheel load people people.csv.gz --key id --columns
  cartwheel export fruit | cartwheel load fruit - --endpoint http://other:8098`,
		Args: arguments(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if l.Clients < 1 || l.Clients > maxClients {
				return usagef("--clients %d is not between 1 and %d", l.Clients, maxClients)
			}
			if l.Batch < 1 || l.Batch > maxBatch {
				return usagef("--batch %d is not between 1 and %d", l.Batch, maxBatch)
			}
			if l.RetryFor < 0 {
				return usagef("--retry-for %v is negative", l.RetryFor)
			}
			if form.Columns && form.Value != "" {
				return usagef("--columns stores all columns, and --value only one: give one of them")
			}
			file, size, err := openInput(cmd, args[1])
			if _, other := os.Stat(args[0]); errors.Is(err, fs.ErrNotExist) && other == nil {
				return usagef("there is no file %s, but %s is one: the bucket comes first; usage: %s", args[1], args[0], cmd.UseLine())
			}
			if err != nil {
				return err
			}
			defer file.Close()
			c, err := remote.client()
			if err != nil {
				return err
			}
			defer c.Close()
			if err := remote.reach(cmd.Context()); err != nil {
				return err
			}
			l.Client, l.Bucket = c, client.Bucket{Type: target.Type, Name: args[0]}
			if l.Replace && !cmd.Flags().Changed("clients") {
				l.Clients = replaceClients
			}
			in, err := records.NewReader(file, form)
			if err != nil {
				return fmt.Errorf("%s: %w", inputName(args[1]), err)
			}
			if !in.Plain() {
				warn(cmd.ErrOrStderr(), "%s is %s", inputName(args[1]), in.Form())
			}
			return runLoad(cmd, &l, in, inputName(args[1]), size)
		},
	}
	f := cmd.Flags()
	f.IntVar(&l.Clients, "clients", defaultClients, "requests under way at the same time; with --replace 32 unless given")
	f.IntVar(&l.Batch, "batch", defaultBatch, "records that go into one request")
	f.StringVar(&form.Key, "key", "", "column or field that is the key (default \"key\")")
	f.StringVar(&form.Value, "value", "", "column or field that is the value; others are left out (default \"value\")")
	f.BoolVar(&form.Columns, "columns", false, "store all columns but the key as a JSON object")
	f.StringVar(&form.Encoding, "encoding", "", "encoding of a file that is neither UTF-8 nor UTF-16, such as windows-1252")
	f.BoolVar(&l.Replace, "replace", false, "replace what a key holds; two requests per record")
	f.BoolVar(&l.StopOnError, "stop-on-error", false, "stop at the first line that cannot be stored; lines already under way are finished")
	f.DurationVar(&l.RetryFor, "retry-for", time.Minute, "how long to repeat a write that fails for a passing reason")
	addCommonFlags(f, &target, &l.Put.Quorum)
	addWriteFlags(f, &l.Put.Quorum)
	return cmd
}

// openInput opens the file, or the standard input for "-". The size is -1 when it is unknown.
func openInput(cmd *cobra.Command, name string) (io.ReadCloser, int64, error) {
	if name == "-" {
		return io.NopCloser(interruptible(cmd.Context(), cmd.InOrStdin())), -1, nil
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err != nil || info.IsDir() {
		_ = f.Close() // only read from
		if err == nil {
			err = fmt.Errorf("%s is a directory", name)
		}
		return nil, 0, err
	}
	if !info.Mode().IsRegular() {
		return f, -1, nil
	}
	return f, info.Size(), nil
}

// reach fails if no endpoint answers at all: the load would repeat its first lines in vain. Any answer will do, as the load
// finds all other faults itself.
func (r *remote) reach(ctx context.Context) error {
	cfg, err := r.config()
	if err != nil {
		return err
	}
	cfg.Retries = len(cfg.Endpoints) // so that each endpoint gets an attempt
	c, err := client.New(cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	err = c.GetJSON(ctx, "/ping", nil, new(any))
	if _, answered := errors.AsType[*client.StatusError](err); !answered && errors.Is(err, client.ErrUnreachable) {
		return err
	}
	return nil
}

// inputName names the input in messages.
func inputName(file string) string {
	if file == "-" {
		return "the standard input"
	}
	return file
}

// runLoad loads, showing progress, and prints the result.
func runLoad(cmd *cobra.Command, l *bulk.Loader, in *records.Reader, name string, size int64) error {
	stderr := cmd.ErrOrStderr()
	stop := showProgress(stderr, size, func() counts { return counts(l.Progress()) })
	err := l.Run(cmd.Context(), in)
	stop()
	s := counts(l.Progress())
	if _, printErr := fmt.Fprintf(cmd.OutOrStdout(), "stored %d, failed %d (%s)\n", s.Stored, s.Failed, s.pace()); printErr != nil {
		return printErr
	}
	failures, more := l.Failures()
	for _, f := range failures {
		warn(stderr, "%s", f)
	}
	if more > 0 {
		warn(stderr, "and %d more", more)
	}
	if held := held(cmd.Context(), l); held != "" {
		warn(stderr, "%s of the keys held a value, which is a sibling of the new one now; --replace would have replaced it", held)
	}
	switch {
	case cmd.Context().Err() != nil:
		return fmt.Errorf("interrupted after %v", s.Last)
	case err != nil:
		return fmt.Errorf("%s, after %v: %w%s", name, s.Last, err, s.again())
	case s.Failed > 0:
		return fmt.Errorf("%s: %d of %d records could not be stored%s", name, s.Failed, s.Stored+s.Failed, s.again())
	}
	return nil
}

// held says how many of the keys have siblings now; empty: none.
func held(ctx context.Context, l *bulk.Loader) string {
	ctx, cancel := context.WithTimeout(ctx, heldWithin)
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

// again says how to load a file again of which a part is stored.
func (c counts) again() string {
	if c.Stored == 0 {
		return ""
	}
	return fmt.Sprintf("; load it again with --replace, as %d are stored", c.Stored)
}
