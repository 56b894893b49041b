package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"cartwheel/client"

	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"
)

func newBucketCmd(remote *remote) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bucket",
		Short: "Manage a bucket as a whole",
		Args:  noUnknownCommand,
		RunE:  requireSubcommand,
	}
	cmd.AddCommand(newDropCmd(remote))
	return cmd
}

func newDropCmd(remote *remote) *cobra.Command {
	var (
		bucket      client.Bucket
		before      string
		yes, asJSON bool
	)
	cmd := &cobra.Command{
		Use:   "drop BUCKET",
		Short: "Delete all keys in a bucket",
		Long: `Delete all keys in a bucket. The bucket's properties are kept, and so are keys that are written
after the drop has started. The drop is throttled so that it does not slow down clients. Unless you
pass --yes, you must type the bucket's name to confirm.

Ctrl-C stops the drop, but does not bring back deleted keys. An interrupted drop prints the --before
value with which you can resume it. If a node fails, the drop continues on another endpoint.`,
		Example: `  cartwheel bucket drop fruit
  cartwheel bucket drop fruit --type shop --yes --before 2026-01-31T12:00:00Z`,
		Args: arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			bucket.Name = args[0]
			instant, err := time.Parse(time.RFC3339, before)
			if cmd.Flags().Changed("before") && (err != nil || instant.Unix() < 0) {
				return usagef("--before %q is not a valid time; use a time such as 2026-01-31T12:00:00Z", before)
			}
			if !yes && !isTerminal(cmd.InOrStdin()) {
				return usagef("cannot ask for confirmation because standard input is not a terminal; add --yes to delete all keys in %s", printable(bucket.String()))
			}
			return remote.with(func(c *client.Client) error {
				if !yes {
					if err := confirmDrop(cmd, c, bucket); err != nil {
						return err
					}
				}
				return runDrop(cmd, c, bucket, instant, asJSON)
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&bucket.Type, "type", "", `bucket type (default: the type "default")`)
	f.StringVar(&before, "before", "", "delete only keys that were written before this `time` (default: now)")
	f.BoolVar(&yes, "yes", false, "do not ask for confirmation")
	addJSONFlag(cmd, &asJSON)
	return cmd
}

// confirmDrop says what is at stake, and has the operator type the name.
func confirmDrop(cmd *cobra.Command, c *client.Client, bucket client.Bucket) error {
	n, err := c.Count(cmd.Context(), bucket, client.ListOptions{})
	if err != nil {
		return err
	}
	name := printable(bucket.String())
	fmt.Fprintf(cmd.ErrOrStderr(), "%s has %s. Dropping a bucket cannot be undone. Type %s to confirm: ", name, plural(n, "key"), name)
	typed := make(chan string, 1)
	go func() { // a read of the terminal cannot be called off: after Ctrl-C it ends with the process
		answer, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n') // without one: no
		typed <- strings.TrimRight(answer, "\r\n")
	}()
	select {
	case <-cmd.Context().Done():
		return cmd.Context().Err()
	case answer := <-typed:
		if answer != name {
			return errors.New("the name that you typed does not match the bucket; nothing was deleted")
		}
		return nil
	}
}

// runDrop drops, and says how far it came.
func runDrop(cmd *cobra.Command, c *client.Client, bucket client.Bucket, before time.Time, asJSON bool) error {
	done, err := dropShown(cmd, c, bucket, before)
	switch {
	case err != nil && !done.Before.IsZero():
		warn(cmd.ErrOrStderr(), "dropped at least %s so far; to resume, repeat the command with --before %s",
			plural(done.Dropped, "key"), done.Before.Format(time.RFC3339Nano))
		return err
	case err != nil:
		return err
	case asJSON:
		return printJSON(cmd.OutOrStdout(), done)
	}
	text := fmt.Sprintf("dropped %s from %s", plural(done.Dropped, "key"), printable(bucket.String()))
	if done.Kept > 0 {
		text += fmt.Sprintf("; kept %s written after %s", plural(done.Kept, "key"), done.Before.Format(time.RFC3339Nano))
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), text)
	return err
}

// dropShown drops a bucket, and shows the progress.
func dropShown(cmd *cobra.Command, c *client.Client, bucket client.Bucket, before time.Time) (client.Dropped, error) {
	var now atomic.Pointer[client.Dropped]
	now.Store(new(client.Dropped))
	stop := followText(cmd.ErrOrStderr(), func() string {
		d := now.Load()
		return fmt.Sprintf("dropping %s: %d of %s", printable(bucket.String()), d.Dropped, plural(d.Total, "key"))
	})
	defer stop()
	done, err := c.DropBucket(cmd.Context(), bucket, client.DropOptions{Before: before, Progress: func(d client.Dropped) { now.Store(&d) }})
	if e, ok := errors.AsType[*client.StatusError](err); ok && isUnknownRoute(e) {
		err = fmt.Errorf("%s runs an older version that cannot drop buckets; use --endpoint to connect to an upgraded node", e.Endpoint)
	}
	return done, err
}

// followText is follow for a progress in words.
func followText(w io.Writer, text func() string) (stop func()) {
	return follow(w, func(s string) { warn(w, "%s", s) }, func() (func(string), func()) {
		bar := progressbar.NewOptions64(-1, progressbar.OptionSetWriter(w), progressbar.OptionClearOnFinish(),
			progressbar.OptionSetSpinnerChangeInterval(0)) // or it starts a goroutine of its own
		return bar.Describe, func() { _ = bar.Clear() }
	}, text)
}

// cleanUp drops the buckets that a run has made under random names. It names those that stay. The exit code remains
// that of the run.
func cleanUp(cmd *cobra.Command, remote *remote, buckets []string) {
	err := remote.with(func(c *client.Client) error {
		for ; len(buckets) > 0; buckets = buckets[1:] {
			bucket := client.Bucket{Name: buckets[0]}
			// Nothing is to be spared, whatever the nodes' clocks say.
			if _, err := dropShown(cmd, c, bucket, time.Now().AddDate(1, 0, 0)); err != nil {
				return err
			}
			if err := forgetProperties(cmd.Context(), c, bucket); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		warn(cmd.ErrOrStderr(), `could not drop the test buckets (%s); use "cartwheel bucket drop" to remove %s`, brief(err), strings.Join(buckets, ", "))
	}
}

// forgetProperties resets the properties, unless the bucket has an n_val of its own: that stays while it has tombstones.
func forgetProperties(ctx context.Context, c *client.Client, bucket client.Bucket) error {
	err := c.ResetProperties(ctx, bucket)
	if e, ok := errors.AsType[*client.StatusError](err); ok && e.Status == http.StatusConflict {
		return nil
	}
	return err
}
