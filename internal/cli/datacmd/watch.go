package datacmd

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
)

// watchCommand holds the arguments and flags of "watch".
type watchCommand struct {
	bucket       client.Bucket
	opts         client.WatchOptions
	cursorPath   string
	follow, json bool
}

// newWatchCmd returns "watch", which follows the change feed of a bucket.
func newWatchCmd(remote *connect.Remote) *cobra.Command {
	var w watchCommand
	cmd := &cobra.Command{
		Use:   "watch BUCKET",
		Short: "Print the changes of a bucket as they happen",
		Long: `Follow the change feed of a bucket until Ctrl-C. Each line has the word put or delete, the key and,
with --values, the value. Tabs separate the columns, and each sibling's value gets its own line. Keys
and values are escaped to fit on one line. With --json, each line is a JSON object that has either
a key with its context and exact values, or a cursor.

A change can be printed more than once, and a busy key can skip to its latest version. If the node
fails, the command continues at another endpoint. With --cursor-file, the next run continues where
this run has stopped, and --since applies only while the file is missing or empty.

The exit code is 9 if changes may be missing, for example because the cursor is too old.

See docs/develop/change-feed.md.`,
		Example: `  cartwheel watch carts --enable --values
  cartwheel watch carts --since all --cursor-file carts.cursor --follow=false --json`,
		Args: cmdutil.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			w.bucket.Name = args[0]
			return remote.WithClient(func(c *client.Client) error { return w.run(cmd, c) })
		},
	}
	f := cmd.Flags()
	f.StringVar(&w.bucket.Type, "type", "", `bucket type (default: the type "default")`)
	f.BoolVar(&w.opts.Enable, "enable", false, "turn the feed on if it is off, and keep changes for 24 hours")
	f.StringVar(&w.opts.Prefix, "prefix", "", "include only keys that start with this prefix")
	f.StringVar(&w.opts.Since, "since", client.SinceNow, "where to start: now, all (every existing key first) or a cursor")
	f.StringVar(&w.opts.Scope, "scope", "", "local to read only the node's zone, or cluster to read all zones (default: local if N counts per zone)")
	f.BoolVar(&w.opts.Values, "values", false, "print the value after each key")
	f.BoolVar(&w.opts.KeepIdentical, "keep-identical", false, "print identical siblings as separate values, which an exact copy needs")
	addResolveFlag(cmd, &w.opts.Resolve)
	f.StringVar(&w.cursorPath, "cursor-file", "", "continue from the cursor in this `file`, and keep the file up to date")
	f.BoolVar(&w.follow, "follow", true, "wait for further changes; with --follow=false, stop when the feed has caught up")
	cmdutil.AddJSONFlag(cmd, &w.json)
	return cmd
}

// run prints the feed, and saves its last cursor however the feed ends.
func (w *watchCommand) run(cmd *cobra.Command, c *client.Client) error {
	file, err := openCursorFile(w.cursorPath)
	if err != nil {
		return exit.Usagef("cannot use the cursor file %s: %v", w.cursorPath, err)
	}
	resumes := file.saved != ""
	if resumes {
		w.opts.Since = file.saved
	}
	switch err = w.printFeed(cmd, c, file); {
	case errors.Is(err, context.Canceled) && !w.follow && cmd.Context().Err() != nil:
		err = errors.New("the command was interrupted before the feed had caught up")
	case errors.Is(err, context.Canceled):
		err = nil
	case errors.Is(err, client.ErrFeedOff):
		err = fmt.Errorf("the change feed of %v is off; use --enable to turn it on, or check the bucket's name", w.bucket)
	case errors.Is(err, client.ErrGone):
		advice := "run the command again with --since all, and forget the keys that it does not print"
		if w.cursorPath != "" {
			advice = "delete " + w.cursorPath + ", " + advice
		}
		reason := errmsg.Plain(err)
		if e, ok := errors.AsType[*client.StatusError](err); ok {
			reason = errmsg.StatusMessage(e)
		}
		output.Warn(cmd.ErrOrStderr(), "cartwheel: %s; %s", reason, advice)
		err = exit.Code(exit.Gone)
	case resumes && errmsg.HasCode(err, "invalid_cursor"):
		err = exit.Usagef("cannot use the cursor file %s: %s; %s", w.cursorPath, errmsg.Brief(err), cursorFileAdvice)
	case errmsg.HasCode(err, "invalid_cursor"):
		err = exit.Usagef("--since must be now, all, or a cursor from an earlier run with the same bucket and --prefix; %s", errmsg.Brief(err))
	}
	if saveErr := file.save(); saveErr != nil {
		return saveErr
	}
	return err
}

// printFeed prints events until the feed ends. It gives file each cursor whose events are on standard output.
func (w *watchCommand) printFeed(cmd *cobra.Command, c *client.Client, file *cursorFile) error {
	out, stderr := bufio.NewWriterSize(cmd.OutOrStdout(), 64<<10), cmd.ErrOrStderr()
	isWaiting, outage := false, outageReporter{out: stderr}
	w.opts.Interrupted = func(err error) { outage.failed(err, time.Now()) }
	write := w.writeLines
	if w.json {
		write = w.writeJSON
	}
	ctx, stop := untilReaderExits(cmd.Context(), cmd.OutOrStdout())
	defer stop()
	for event, err := range c.Watch(ctx, w.bucket, w.opts) {
		if err == nil {
			decodeCounter(event.Key, event.Object)
			err = write(out, event)
		}
		if err != nil {
			_ = out.Flush() // No cursor covers these events, so the next run repeats them.
			return err
		}

		// Even a connection that fails again starts with a cursor.
		if event.Cursor == "" || event.CaughtUp {
			outage.end()
		}

		if event.Cursor == "" {
			continue
		}
		if err := out.Flush(); err != nil {
			return err
		}
		if event.Waiting != "" && !isWaiting {
			output.Warn(stderr, "cartwheel: the feed is waiting: %s", output.Printable(event.Waiting))
		}
		isWaiting = event.Waiting != ""
		if err := file.advance(event.Cursor, time.Now()); err != nil || event.CaughtUp && !w.follow {
			return err
		}
	}
	return nil
}

// writeLines writes one line for a key, or for each of its values. It writes nothing for a cursor.
func (w *watchCommand) writeLines(out io.Writer, e client.Event) (err error) {
	switch key := output.Printable(e.Key.Key); {
	case e.Cursor != "":
	case e.Deleted:
		_, err = fmt.Fprintf(out, "delete\t%s\n", key)
	case !w.opts.Values:
		_, err = fmt.Fprintf(out, "put\t%s\n", key)
	default:
		for i := 0; i < len(e.Object.Values) && err == nil; i++ {
			_, err = fmt.Fprintf(out, "put\t%s\t%s\n", key, output.Printable(string(e.Object.Values[i].Body)))
		}
	}
	return err
}

// writeJSON writes an event or a cursor as one line of JSON.
func (w *watchCommand) writeJSON(out io.Writer, e client.Event) (err error) {
	line := struct {
		Key       json.RawMessage `json:"key,omitempty"`
		Deleted   bool            `json:"deleted,omitempty"`
		Context   string          `json:"context,omitempty"`
		Version   uint64          `json:"version,omitempty,string"`
		Values    []valueJSON     `json:"values,omitempty"`
		RefreshAt time.Time       `json:"refresh_at,omitzero"`
		Cursor    string          `json:"cursor,omitempty"`
		CaughtUp  bool            `json:"caught_up,omitempty"`
		Waiting   string          `json:"waiting,omitempty"`
	}{Deleted: e.Deleted, Cursor: e.Cursor, CaughtUp: e.CaughtUp, Waiting: e.Waiting}
	if e.Cursor == "" {
		if line.Key, err = nameJSON(e.Key.Key); err != nil {
			return err
		}
		line.Context, line.Version, line.Values = e.Object.Context, e.Object.Version, valuesJSON(e.Object.Values)
		line.RefreshAt = e.Object.RefreshAt
		for i := 0; i < len(line.Values) && !w.opts.Values; i++ {
			line.Values[i].Value = nil
		}
	}
	enc := json.NewEncoder(out)
	enc.SetEscapeHTML(false)
	return enc.Encode(line)
}
