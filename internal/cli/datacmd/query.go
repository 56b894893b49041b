package datacmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"iter"
	"strings"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/tools/job"
)

// newQueryCmd returns "query", which prints the keys that have a term or a range of terms.
func newQueryCmd(remote *connect.Remote) *cobra.Command {
	var (
		bucket client.Bucket
		q      client.IndexQuery
		show   hitOutput
	)
	cmd := &cobra.Command{
		Use:   "query BUCKET NAME FROM [TO]",
		Short: "Find keys in a secondary index",
		Long: `Print the keys whose term in the index NAME is FROM, or lies between FROM and TO inclusive. The keys
are sorted by term, and a key is printed once for each matching term. Tabs separate the term, the
key and the value, and each sibling gets its own line. Values are escaped to fit on one line; use
--json for their exact bytes and their contexts. As with "cartwheel keys", a key without further
columns is escaped only on a terminal, so use --json in a script if keys can contain line breaks.

Declare an index with "cartwheel index add". If NAME is not declared and no value has it as a header,
the command exits with 3. For an index of headers that may be empty, use
--allow-empty. A query also fails while the index is being built, or if too few replicas can be
read. The hits printed before that are incomplete. A query of $key or $bucket exits with 7, as
"cartwheel keys" does, if it may lack writes that only unreachable members have.

See docs/develop/indexes.md.`,
		Example: `  cartwheel query users email_bin anna@example.com --values
  cartwheel query accounts balance_int -500 -1 --terms --limit 10
  cartwheel query users email_bin a z --regex '\.org$' --json`,
		Args: cmdutil.RangeArgs(3, 4),
		RunE: func(cmd *cobra.Command, args []string) error {
			bucket.Name, q.Index, q.From = args[0], args[1], args[2]
			if len(args) == 4 {
				q.To = args[3]
			}
			if q.Resolve != "" && !q.Values {
				return exit.Usagef("--resolve needs --values")
			}
			show.terms, show.index = show.terms || show.json, q.Index
			err := show.print(cmd, remote, bucket, q.Limit, "hits", func(c *client.Client, isPartial bool) iter.Seq2[client.Hit, error] {
				q.Partial = q.Partial || isPartial
				return c.Query(cmd.Context(), bucket, q)
			})
			if errors.Is(err, client.ErrUndeclaredIndex) {
				defer remote.NoteIfBucketIsElsewhere(cmd.Context(), bucket)
				return reportMissingIndex(cmd, remote, bucket, q.Index, describeUnknownIndex(bucket, q.Index))
			}
			return err
		},
	}
	f := cmd.Flags()
	f.StringVar(&bucket.Type, "type", "", `bucket type (default: the type "default")`)
	f.BoolVar(&q.Values, "values", false, "print the value after each key")
	addResolveFlag(cmd, &q.Resolve)
	f.BoolVar(&show.terms, "terms", false, "print the matching term before each key")
	f.StringVar(&q.Regex, "regex", "", "include only terms that contain a match of this regular `expression`")
	f.BoolVar(&q.Partial, "partial", false, "if too few members are up, print the hits that can be read, name the gaps, and exit with code 7")
	f.BoolVar(&q.AllowEmpty, "allow-empty", false, "succeed if an index of headers has no entries")
	cmdutil.AddScopeFlag(f, &q.Scope)
	f.IntVar(&q.Limit, "limit", 0, "print at most this many hits (default: all)")
	f.DurationVar(&q.Timeout, "timeout", 0, "timeout for each page of up to 1,000 hits, such as 30s")
	cmdutil.AddJSONFlag(cmd, &show.json)
	cmdutil.AllowNegativeNumbers(cmd)
	return cmd
}

// describeUnknownIndex returns the message for a query of an index that is not declared and has no entries.
func describeUnknownIndex(bucket client.Bucket, name string) string {
	message := "the bucket " + bucket.String() + " has no index " + name + `; declare the index with "cartwheel index add BUCKET NAME POINTER"`
	if strings.HasSuffix(strings.ToLower(name), "_num") { // Headers cannot provide such an index.
		return message
	}
	return message + ", or use --allow-empty if it is an index of headers that may be empty"
}

// hitOutput selects the format of the hits of a query, or of a key list with values.
type hitOutput struct {
	json, terms bool
	index       string // the queried index, or "" for a key list
}

// print prints hits as they arrive. In JSON, the field noun holds the hits, and a failure leaves the
// document unterminated.
func (o hitOutput) print(cmd *cobra.Command, remote *connect.Remote, bucket client.Bucket, limit int, noun string,
	list func(c *client.Client, isPartial bool) iter.Seq2[client.Hit, error]) error {
	if limit < 0 {
		return exit.Usagef("--limit %d must not be negative", limit)
	}
	return remote.WithClient(func(c *client.Client) error {
		p, write := newNamePrinter(cmd.OutOrStdout(), noun, o.json), o.writeLines
		if o.json {
			write = o.writeJSON
		}

		// Only key lists and the built-in indexes fail with ErrMayMissWrites, and they are sorted by key.
		keyOf := func(hit client.Hit) string { return hit.Key.Key }
		hits := job.StrictFirstList(limit, keyOf, func(isPartial bool) iter.Seq2[client.Hit, error] { return list(c, isPartial) })

		for hit, err := range hits {
			if isPartialResult(err) {
				return cmp.Or(p.finish(), err)
			}
			if err == nil {
				decodeCounter(hit.Key, hit.Object)
				err = write(p, hit)
			}
			if err != nil {
				_ = p.out.Flush() // The first error is the one to report.
				return explainIndexError(err)
			}
			p.count++
		}
		if p.count == 0 {
			defer remote.NoteIfBucketIsElsewhere(cmd.Context(), bucket)
			if o.index != "" {
				defer noteIfIndexIsElsewhere(cmd, remote, bucket, o.index)
			}
		}
		return p.finish()
	})
}

// writeLines writes one line for a hit, or for each of its values. A program receives a key without
// further columns unchanged. All other text is escaped, so that it stays in its column.
func (o hitOutput) writeLines(p *namePrinter, hit client.Hit) error {
	line := hit.Key.Key
	if p.terminal || o.terms || hit.Object != nil {
		line = output.Printable(line)
	}
	if o.terms {
		line = output.Printable(hit.Term) + "\t" + line
	}
	text := line + "\n"
	if hit.Object != nil {
		var lines strings.Builder
		for _, v := range hit.Object.Values {
			if !v.Deleted {
				lines.WriteString(line + "\t" + output.Printable(string(v.Body)) + "\n")
			}
		}
		text = lines.String()
	}
	_, err := p.out.WriteString(text)
	return err
}

// writeJSON writes a hit as one element of the JSON document.
func (o hitOutput) writeJSON(p *namePrinter, hit client.Hit) (err error) {
	var element struct {
		Term    json.RawMessage `json:"term,omitempty"`
		Key     json.RawMessage `json:"key"`
		Context string          `json:"context,omitempty"`
		Values  []valueJSON     `json:"values,omitempty"`
	}
	if element.Key, err = nameJSON(hit.Key.Key); err == nil && o.terms {
		element.Term, err = nameJSON(hit.Term)
	}
	if err != nil {
		return err
	}
	if hit.Object != nil {
		element.Context, element.Values = hit.Object.Context, valuesJSON(hit.Object.Values)
	}
	text, err := json.Marshal(element)
	if err == nil {
		_, err = p.out.WriteString(p.jsonSeparator() + string(text))
	}
	return err
}
