package datacmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
)

// newGetCmd returns "get", which prints the value of a key, and exits with code 3 for a missing key
// and with code 4 for siblings.
func newGetCmd(remote *connect.Remote) *cobra.Command {
	var (
		key  client.Key
		opts client.GetOptions
		show getOutput
	)
	cmd := &cobra.Command{
		Use:   "get BUCKET KEY",
		Short: "Read the value of a key",
		Long: `Print the value of a key to standard output. A pipe or a file gets the exact bytes. On a terminal,
control characters and invalid UTF-8 are shown as escapes such as \x1b, and a missing final newline
is added.

If concurrent writes have left several values (siblings), get prints each sibling under a header
line, prints the context (vector clock) to standard error, and exits with code 4. Identical
siblings count as one value, except with --resolve siblings. To replace siblings, put one value.
With the context, that put keeps any value that was written after the get:

  CONTEXT=$(cartwheel get BUCKET KEY --context-only)
  cartwheel put BUCKET KEY VALUE --context "${CONTEXT:?}"

--context-only also prints the context of a missing key, with exit code 3.

The value of a counter, set, map or sketch is printed as one line of JSON, and never has siblings.
In a consistent bucket type, --json and --verbose also show the version, for use with --if-version.

See docs/concepts/vector-clocks.md and docs/develop/data-types.md.`,
		Example: `  cartwheel get fruit apple
  cartwheel get fruit apple --r all --json
  CONTEXT=$(cartwheel get fruit apple --context-only); cartwheel put fruit apple 'red' --context "${CONTEXT:?}"`,
		Args: cmdutil.RangeArgs(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			key.Bucket, key.Key = args[0], args[1]
			if show.contextOnly && (show.json || opts.VTag != "") {
				return exit.Usagef("--context-only cannot be combined with --json or --vtag")
			}
			show.terminal = output.IsTerminal(cmd.OutOrStdout())
			return remote.WithClient(func(c *client.Client) error {
				if !show.contextOnly && opts.VTag == "" {
					typed, err := readKnownTyped(cmd.Context(), c, key, opts.Quorum, show.json || show.verbose)
					if typed != nil {
						return show.printTyped(cmd.OutOrStdout(), cmd.ErrOrStderr(), key, typed)
					}
					if err != nil {
						return err
					}
				}

				// Use GET even for --context-only, because the response to a HEAD request cannot
				// explain a failure.
				obj, err := c.Get(cmd.Context(), key, opts)
				err = explainMissingType(cmd.Context(), c, key, opts.Quorum, err)
				if err == nil && !show.contextOnly && opts.VTag == "" {
					var typed *client.TypedValue
					if typed, err = readTyped(cmd.Context(), c, key, opts.Quorum, obj); typed != nil {
						return show.printTyped(cmd.OutOrStdout(), cmd.ErrOrStderr(), key, typed)
					}
				}
				err = show.print(cmd.OutOrStdout(), cmd.ErrOrStderr(), key, obj, err)
				if errors.Is(err, client.ErrNotFound) && !show.contextOnly && opts.VTag == "" {
					code := exit.Report(cmd.ErrOrStderr(), err)
					noteIfKeyIsElsewhere(cmd.Context(), remote, key)
					return exit.Code(code)
				}
				return err
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&opts.VTag, "vtag", "", "read only the sibling with this vtag")
	addResolveFlag(cmd, &opts.Resolve)
	f.BoolVar(&show.contextOnly, "context-only", false, "print only the context (vector clock), for use with --context")
	f.BoolVarP(&show.verbose, "verbose", "v", false, "also print the context and the receipt (how many replicas responded) to standard error")
	cmdutil.AddJSONFlag(cmd, &show.json)
	cmdutil.AddRequestFlags(f, &key, &opts.Quorum)
	cmdutil.AddReadFlags(f, &opts.Quorum)
	return cmd
}

// addResolveFlag adds --resolve to a command that prints values. The node validates the rule.
func addResolveFlag(cmd *cobra.Command, rule *string) {
	cmd.Flags().StringVar(rule, "resolve", "", "use this `rule` instead of the bucket's property resolve; \"siblings\" prints every sibling, even identical ones")
}

// noteIfKeyIsElsewhere prints the other bucket types in which a missing key has a value.
func noteIfKeyIsElsewhere(ctx context.Context, remote *connect.Remote, key client.Key) {
	remote.NoteOtherTypes(ctx, key.Type, "the key exists", func(ctx context.Context, c *client.Client, typ string) bool {
		_, err := c.Head(ctx, client.Key{Type: typ, Bucket: key.Bucket, Key: key.Key}, client.GetOptions{})
		return err == nil
	})
}

// getOutput selects the format in which "get" prints its result.
type getOutput struct {
	json, contextOnly, verbose bool
	terminal                   bool // whether standard output is a terminal
}

// print prints the result (obj, err) of a read. It returns the error that determines the exit code,
// which is also not nil for siblings and missing keys.
func (g getOutput) print(stdout, stderr io.Writer, key client.Key, obj *client.Object, err error) error {
	missing, isMissing := errors.AsType[*client.NotFoundError](err)
	if err != nil && !isMissing {
		return err
	}
	if isMissing {
		obj = &client.Object{Context: missing.Context, Receipt: missing.Receipt}
	}
	var printErr error
	switch {
	case g.json:
		printErr = printObjectJSON(output.ForStoredText(stdout), key, obj, isMissing && missing.Deleted)
	case g.contextOnly:
		if obj.Context != "" {
			_, printErr = fmt.Fprintln(stdout, obj.Context)
		}
	case obj.Siblings:
		output.Warn(stderr, "context: %s", obj.Context)
		printErr = g.printSiblings(output.Unescaped(stdout), obj.Values)
	case !isMissing:
		_, printErr = output.Unescaped(stdout).Write(g.formatBody(obj.Values[0].Body))
	}
	if g.verbose {
		if !obj.Siblings {
			output.Warn(stderr, "context: %s", obj.Context)
		}
		if obj.Version != 0 {
			output.Warn(stderr, "version: %d", obj.Version)
		}
		output.Warn(stderr, "receipt: %s", obj.Receipt)
	}
	switch {
	case printErr != nil:
		return printErr
	case isMissing:
		return err
	case obj.Siblings:
		output.Warn(stderr, "cartwheel: %s has siblings (concurrent values); to resolve them, "+
			"put one value with --context set to the context above", key)
		return exit.Code(exit.Siblings)
	case obj.Values[0].Deleted:
		output.Warn(stderr, "cartwheel: this sibling of %s is a tombstone (a delete) and has no value", key)
		return exit.Code(exit.NotFound)
	}
	return nil
}

// formatBody returns a value unchanged for a pipe or a file, and escaped for a terminal.
func (g getOutput) formatBody(body []byte) []byte {
	if !g.terminal || len(body) == 0 {
		return body
	}

	// A carriage return at the end of a line hides nothing, and its escape would clutter the text.
	text := strings.ReplaceAll(string(body), "\r\n", "\n")
	if !strings.HasSuffix(text, "\n") {
		text += "\n" // so that the shell's prompt starts on a new line
	}
	return []byte(output.EscapeControls(text))
}

// printSiblings prints each value below a header line, and adds a final newline to a value that
// lacks one. Users get the exact bytes with --json or --vtag.
func (g getOutput) printSiblings(w io.Writer, values []client.Value) error {
	var b bytes.Buffer
	p := output.NewPalette(w)
	for i, v := range values {
		line := fmt.Sprintf("--- sibling %d of %d: vtag=%s content-type=%q bytes=%d", i+1, len(values), v.VTag, v.ContentType, len(v.Body))
		if !v.LastModified.IsZero() {
			line += " last-modified=" + v.LastModified.UTC().Format(time.RFC3339)
		}
		if !v.Expires.IsZero() {
			line += " expires=" + v.Expires.Format(time.RFC3339)
		}
		if v.Deleted {
			line += " deleted"
		}
		fmt.Fprintln(&b, p.Head.Sprint(output.Printable(line)))
		body := g.formatBody(v.Body)
		b.Write(body)
		if len(body) > 0 && !bytes.HasSuffix(body, []byte("\n")) {
			b.WriteByte('\n')
		}
	}
	_, err := w.Write(b.Bytes())
	return err
}

// objectJSON is the output of "get --json". Its values use the same field names as the records of
// "cartwheel load".
type objectJSON struct {
	Type     string            `json:"type"`
	Bucket   string            `json:"bucket"`
	Key      string            `json:"key"`
	Context  string            `json:"context"`
	Version  uint64            `json:"version,string,omitempty"` // only in a consistent type
	Deleted  bool              `json:"deleted"`                  // the key was deleted and has no values
	Siblings bool              `json:"siblings"`
	Values   []valueJSON       `json:"values"`
	Receipt  map[string]string `json:"receipt"`
}

// valueJSON is one value of an objectJSON. Value is set if the body is valid UTF-8, and ValueBase64
// otherwise.
type valueJSON struct {
	VTag            string            `json:"vtag"`
	ContentType     string            `json:"content_type"`
	ContentEncoding string            `json:"content_encoding,omitempty"`
	LastModified    *time.Time        `json:"last_modified,omitempty"`
	Expires         time.Time         `json:"expires,omitzero"`
	Deleted         bool              `json:"deleted"`
	Meta            map[string]string `json:"meta,omitempty"`
	Headers         http.Header       `json:"headers,omitempty"` // links and index entries
	Value           *string           `json:"value,omitempty"`
	ValueBase64     *string           `json:"value_base64,omitempty"`
}

// printObjectJSON prints obj as an objectJSON. deleted says that the key has no values because it
// was deleted.
func printObjectJSON(w io.Writer, key client.Key, obj *client.Object, deleted bool) error {
	out := objectJSON{
		Type: cmp.Or(key.Type, "default"), Bucket: key.Bucket, Key: key.Key, Context: obj.Context, Version: obj.Version, Deleted: deleted,
		Siblings: obj.Siblings, Values: valuesJSON(obj.Values), Receipt: receiptFields(obj.Receipt),
	}
	return output.PrintJSON(w, out)
}

// valuesJSON converts the values of an object. The result is never nil.
func valuesJSON(values []client.Value) []valueJSON {
	list := []valueJSON{}
	for _, v := range values {
		j := valueJSON{
			VTag: v.VTag, ContentType: v.ContentType, ContentEncoding: v.ContentEncoding,
			Expires: v.Expires, Deleted: v.Deleted, Meta: v.Meta, Headers: v.Extra,
		}
		if !v.LastModified.IsZero() {
			j.LastModified = &v.LastModified
		}
		if utf8.Valid(v.Body) {
			j.Value = new(string(v.Body))
		} else {
			j.ValueBase64 = new(base64.StdEncoding.EncodeToString(v.Body))
		}
		list = append(list, j)
	}
	return list
}

// receiptFields splits a receipt into its name=value fields.
func receiptFields(r client.Receipt) map[string]string {
	fields := map[string]string{}
	for field := range strings.FieldsSeq(r.String()) {
		name, value, _ := strings.Cut(field, "=")
		fields[name] = value
	}
	return fields
}
