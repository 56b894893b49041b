package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"cartwheel/client"
	"cartwheel/internal/bulk"

	"github.com/spf13/cobra"
)

const maxImportWorkers = 256

// importOptions are the flags of "import".
type importOptions struct {
	bulk.Importer
	address, checkpoint string
	buckets             []string
}

func newImportCmd(remote *remote) *cobra.Command {
	var o importOptions
	cmd := &cobra.Command{
		Use:   "import --from-riak URL",
		Short: "Copy buckets from a running Riak",
		Long: `import copies buckets from Riak KV over its HTTP interface: values, siblings, content types and encodings,
metadata, links and index entries. It only reads from Riak. It takes the buckets of one type: Riak does not
list its types over HTTP. A bucket that is empty here gets Riak's allow_mult and last_write_wins.

Each key is compared before it is written, so a second run doubles nothing. A key that has other values here,
or was deleted here, is named and left alone, unless --replace is given. In the end the keys are counted.

Exit codes: 0 all keys are here as in Riak, 1 some are not or the import broke off, 2 wrong usage,
5 quorum not reached.`,
		Example: `  cartwheel import --from-riak http://riak1:8098 --checkpoint import.state
  cartwheel import --from-riak http://riak1:8098 --type shop --bucket carts --bucket orders --replace`,
		Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			switch {
			case o.address == "":
				return usagef("name a node of Riak, as in --from-riak http://riak1:8098")
			case o.Workers < 1 || o.Workers > maxImportWorkers:
				return usagef("--clients %d is not between 1 and %d", o.Workers, maxImportWorkers)
			case o.RetryFor < 0:
				return usagef("--retry-for %v is negative", o.RetryFor)
			case slices.Contains(o.buckets, ""):
				return usagef("--bucket needs a name")
			case slices.Contains(remote.endpoints, o.address) || slices.Contains(remote.endpoints, strings.TrimPrefix(o.address, "http://")):
				return usagef("%s is both source and target; name a node of Cartwheel with --endpoint", o.address)
			}
			if o.From, err = bulk.NewRiak(o.address); err != nil {
				return usagef("--from-riak: %s", plain(err))
			}
			defer o.From.Close()
			return remote.with(func(c *client.Client) error {
				o.Client = c
				return o.run(cmd)
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.address, "from-riak", "", "`URL` of the HTTP interface of a Riak node")
	f.StringArrayVar(&o.buckets, "bucket", nil, "`name` of a bucket to copy; may be repeated (default: all of the type)")
	f.StringVar(&o.Type, "type", "", "bucket type; none means the default type")
	f.BoolVar(&o.Replace, "replace", false, "give Riak's values also to keys that differ or were deleted here")
	f.BoolVar(&o.KeepProps, "keep-props", false, "copy no properties")
	f.StringVar(&o.checkpoint, "checkpoint", "", "`file` that notes the progress, so that a repeated command skips what is done")
	f.IntVar(&o.Workers, "clients", 32, "keys under way at the same time")
	f.DurationVar(&o.RetryFor, "retry-for", time.Minute, "how long to repeat what fails for a passing reason")
	return cmd
}

func (o *importOptions) run(cmd *cobra.Command) error {
	// Riak has the same default port and takes the same writes, but has no /cluster.
	target, err := o.Client.Cluster(cmd.Context())
	if err != nil {
		return err
	}
	if o.checkpoint != "" {
		name := fmt.Sprintf("cartwheel import from %q, type %q, to cluster %s, replace %t", o.address, o.Type, target.ID, o.Replace)
		if o.Checkpoint, err = bulk.OpenCheckpoint(o.checkpoint, name); err != nil {
			return err
		}
	}
	flawed, err := o.copyAll(cmd)
	if o.Checkpoint != nil {
		err = errors.Join(err, o.Checkpoint.Close(err == nil))
	}
	if err == nil && flawed > 0 {
		return fmt.Errorf("%d of %d buckets are not as in Riak", flawed, len(o.buckets))
	}
	return err
}

// copyAll imports one bucket after the other, and returns how many are not verified.
func (o *importOptions) copyAll(cmd *cobra.Command) (flawed int, err error) {
	stderr, wipe := cmd.ErrOrStderr(), "\r\x1b[K" // takes the progress off its line
	if !isTerminal(stderr) {
		stderr, wipe = &sharedWriter{w: stderr}, ""
	}
	o.Problem = func(key client.Key, why error) {
		warn(stderr, "%s%s: %s", wipe, printable(key.String()), printable(plain(why)))
	}
	if len(o.buckets) == 0 {
		stop := followText(stderr, func() string { return "listing Riak's buckets" + counts{Waiting: o.Progress().Waiting}.trouble() })
		o.buckets, err = o.Buckets(cmd.Context())
		stop()
		if err != nil {
			return 0, err
		}
		warn(stderr, "Riak has %d buckets of the type %s; other types need --type", len(o.buckets), cmp.Or(o.Type, "default"))
	}
	for _, bucket := range o.buckets {
		name := printable(client.Bucket{Type: o.Type, Name: bucket}.String())
		stop := followText(stderr, func() string {
			p := o.Progress()
			return fmt.Sprintf("%s: %d of %d listed keys%.*s", name, p.InRiak()+p.Deleted, p.Listed,
				len(waiting)+maxWaiting, counts{Waiting: p.Waiting}.trouble())
		})
		p, err := o.Run(cmd.Context(), bucket)
		stop()
		for _, note := range p.Notes {
			warn(stderr, "%s: %s", name, printable(note))
		}
		if err != nil {
			warn(stderr, "%s: broken off after %d keys; the same command goes on", name, p.InRiak())
			return flawed, cmp.Or(cmd.Context().Err(), err)
		}
		if !p.Verified() {
			flawed++
		}
		if _, err := fmt.Fprintf(cmd.OutOrStdout(), "%s: %s\n", name, imported(p)); err != nil {
			return flawed, err
		}
	}
	return flawed, nil
}

// imported says what came of a bucket.
func imported(p bulk.Imported) string {
	if p.Refused != nil {
		return "not imported: " + printable(p.Refused.Error())
	}
	text := fmt.Sprintf("%d keys in Riak, %d here; %d copied", p.InRiak(), p.Here, p.Copied)
	for _, part := range []struct {
		n    int64
		what string
	}{
		{p.Same, "here already"}, {p.Siblings, "with siblings"}, {p.Deleted, "deleted in Riak"}, {p.Failed, "failed"},
		{p.Differ + p.Gone, "left different (--replace overwrites them)"}, {p.Here - p.InRiak() + p.Gone, "only here"},
	} {
		if part.n > 0 {
			text += fmt.Sprintf(", %d %s", part.n, part.what)
		}
	}
	return text
}

// sharedWriter lets several goroutines write lines.
type sharedWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (s *sharedWriter) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.w.Write(b)
}
