package datacmd

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cartwheel/client"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/tools/job"
)

// newKeysCmd returns "keys", which lists the keys in a bucket.
func newKeysCmd(remote *connect.Remote) *cobra.Command {
	var (
		bucket client.Bucket
		opts   client.ListOptions
		asJSON bool
		values bool
	)
	cmd := &cobra.Command{
		Use: "keys BUCKET", SuggestFor: []string{"list", "ls"},
		Short: "List the keys in a bucket",
		Long: `Print the keys in a bucket, one per line. Without --prefix, this scans the whole bucket. If some
partitions cannot be listed, the command fails and the keys printed so far are an incomplete list.
The exit code is 7 if the list may lack writes that only unreachable members have. If a member
fails while an unsorted list is being printed, so that it could lack such writes, the command fails.

Keys can contain any bytes, including line breaks. With --json, each key is a string, or an object
{"base64":"..."} if the key is not valid UTF-8.

See docs/develop/lists-and-batches.md.`,
		Example: `  cartwheel keys fruit
  cartwheel keys fruit --prefix a --sort --json
  cartwheel keys fruit --start b --limit 100`,
		Args: cmdutil.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			bucket.Name = args[0]
			if opts.Resolve != "" && !values {
				return exit.Usagef("--resolve needs --values")
			}
			if values {
				return hitOutput{json: asJSON}.print(cmd, remote, bucket, opts.Limit, "objects", func(c *client.Client, isPartial bool) iter.Seq2[client.Hit, error] {
					opts.Partial = isPartial
					return c.Objects(cmd.Context(), bucket, opts)
				})
			}
			return printList(cmd, remote, bucket, opts, asJSON, "keys", func(c *client.Client, opts client.ListOptions) iter.Seq2[string, error] {
				return c.Keys(cmd.Context(), bucket, opts)
			})
		},
	}
	cmdutil.AddJSONFlag(cmd, &asJSON)
	cmd.Flags().BoolVar(&values, "values", false, "sort the keys and print each with its value, as \"cartwheel query\" does")
	addResolveFlag(cmd, &opts.Resolve)
	addListFlags(cmd.Flags(), &bucket.Type, &opts)
	return cmd
}

// addListFlags adds the flags that "keys" and "buckets" have in common.
func addListFlags(f *pflag.FlagSet, typ *string, opts *client.ListOptions) {
	addCountFlags(f, typ, opts)
	f.IntVar(&opts.Limit, "limit", 0, "sort the names and print at most this many (default: all)")
	f.BoolVar(&opts.Sorted, "sort", false, "sort the names in byte order")
}

// addCountFlags adds the flags that select the names to list or count.
func addCountFlags(f *pflag.FlagSet, typ *string, opts *client.ListOptions) {
	f.StringVar(typ, "type", "", `bucket type (default: the type "default")`)
	f.StringVar(&opts.Prefix, "prefix", "", "include only names that start with this prefix")
	cmdutil.AddScopeFlag(f, &opts.Scope)
	f.StringVar(&opts.Start, "start", "", "skip names that sort before this name")
	f.DurationVar(&opts.Timeout, "timeout", 0, "timeout for the whole scan, such as 30m (default: 8m for keys, 5m for buckets)")
}

// printList prints the names that list yields, as they arrive. With asJSON, it prints a JSON object
// whose field noun holds the names, and leaves that object unterminated if the list fails. It
// returns a usage error if opts.Limit is negative. For a list of buckets, bucket has no name.
func printList(cmd *cobra.Command, remote *connect.Remote, bucket client.Bucket, opts client.ListOptions, asJSON bool, noun string,
	list func(*client.Client, client.ListOptions) iter.Seq2[string, error]) error {
	if opts.Limit < 0 {
		return exit.Usagef("--limit %d must not be negative", opts.Limit)
	}

	var sortKey func(string) string
	if opts.Sorted || opts.Limit > 0 {
		sortKey = func(name string) string { return name }
	}

	return remote.WithClient(func(c *client.Client) error {
		names := job.StrictFirstList(opts.Limit, sortKey, func(isPartial bool) iter.Seq2[string, error] {
			opts.Partial = isPartial
			return list(c, opts)
		})

		p := newNamePrinter(cmd.OutOrStdout(), noun, asJSON)
		for name, err := range names {
			if isPartialResult(err) {
				return cmp.Or(p.finish(), err)
			}
			if err == nil {
				err = p.print(name)
			}
			if err != nil {
				// Print the names received so far. Leave a JSON document unterminated, so that it
				// cannot be mistaken for a complete list.
				_ = p.out.Flush()
				return err
			}
		}
		if p.count == 0 && bucket.Name != "" {
			defer remote.NoteIfBucketIsElsewhere(cmd.Context(), bucket)
		}
		return p.finish()
	})
}

// isPartialResult reports whether err only says that a result, which must still be printed, has gaps.
func isPartialResult(err error) bool {
	_, isPartial := errors.AsType[*client.PartialError](err)
	return isPartial
}

// namePrinter streams a list of keys or buckets as lines or as JSON.
type namePrinter struct {
	out      *bufio.Writer
	json     bool
	terminal bool
	noun     string
	count    int64
	flushed  time.Time
}

// flushInterval is how long names are buffered while more names keep arriving.
const flushInterval = 100 * time.Millisecond

// newNamePrinter returns a namePrinter that escapes the names only if w is a terminal. With asJSON,
// it prints a JSON object whose field noun holds the names.
func newNamePrinter(w io.Writer, noun string, asJSON bool) *namePrinter {
	w = output.ForStoredText(w)
	return &namePrinter{out: bufio.NewWriterSize(w, 64<<10), json: asJSON, terminal: output.IsTerminal(w), noun: noun}
}

// print writes one name as a JSON element or as a line, which is escaped on a terminal. It counts
// the name, and flushes the output at most once per flushInterval.
func (p *namePrinter) print(name string) error {
	var err error
	switch {
	case p.json:
		err = p.printJSON(name)
	case p.terminal:
		_, err = fmt.Fprintln(p.out, output.Printable(name))
	default:
		_, err = p.out.WriteString(name + "\n")
	}
	p.count++
	if now := time.Now(); err == nil && now.Sub(p.flushed) > flushInterval {
		p.flushed = now
		err = p.out.Flush()
	}
	return err
}

// printJSON writes one name of the document {"keys":[...]} on its own line.
func (p *namePrinter) printJSON(name string) error {
	if _, err := p.out.WriteString(p.jsonSeparator()); err != nil {
		return err
	}
	text, err := nameJSON(name)
	if err == nil {
		_, err = p.out.Write(text)
	}
	return err
}

// jsonSeparator returns the text that precedes the next element of the JSON document.
func (p *namePrinter) jsonSeparator() string {
	if p.count == 0 {
		return "{\"" + p.noun + "\": [\n  "
	}
	return ",\n  "
}

// nameJSON encodes a name as a JSON string. A name that is not valid UTF-8 becomes an object with
// base64 data, because a string would alter it.
func nameJSON(name string) ([]byte, error) {
	var v any = name
	if !utf8.ValidString(name) {
		v = map[string][]byte{"base64": []byte(name)}
	}
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	err := enc.Encode(v)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
}

// finish terminates the JSON document, if any, and flushes the output.
func (p *namePrinter) finish() error {
	if p.json {
		text := "\n]}\n"
		if p.count == 0 {
			text = "{\"" + p.noun + "\": []}\n"
		}
		if _, err := p.out.WriteString(text); err != nil {
			return err
		}
	}
	return p.out.Flush()
}
