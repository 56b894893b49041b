package datacmd

import (
	"cmp"
	"errors"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
)

// newIncrCmd returns "incr", which adds an amount to a counter and prints the new value.
func newIncrCmd(remote *connect.Remote) *cobra.Command {
	var u updateFlags
	cmd := &cobra.Command{
		Use:   "incr BUCKET KEY [N]",
		Short: "Add a number to a counter",
		Long: `Add N to a counter, and print the new value. N is 1 by default, and may be negative. A counter that
does not exist starts at 0. Concurrent increments all count.

Without --type, the counter is in the bucket type counters, so read it with "get --type counters".
With --type default, it is one of Riak's counters, which any ordinary bucket can have. If such a
counter exists, incr fails unless --type says which counter is meant.

See docs/develop/data-types.md.`,
		Example: `  cartwheel incr likes post-7
  cartwheel incr stock apples -5
  cartwheel incr requests anna-1205 --ttl 2m`,
		Args: cmdutil.RangeArgs(2, 3),
		RunE: func(cmd *cobra.Command, args []string) error {
			amount := int64(1)
			if len(args) == 3 {
				var err error
				if amount, err = strconv.ParseInt(args[2], 10, 64); err != nil {
					return exit.Usagef("the amount %q is not a whole number that fits into 64 bits", args[2])
				}
			}
			return u.apply(cmd, remote, args, client.CounterOp(amount))
		},
	}
	u.addTo(cmd)
	return cmd
}

// newUpdateCmd returns "update", which applies an operation in JSON to a value of a data type, and
// prints the new value.
func newUpdateCmd(remote *connect.Remote) *cobra.Command {
	var (
		u    updateFlags
		file string
	)
	cmd := &cobra.Command{
		Use:   "update BUCKET KEY [JSON|-]",
		Short: "Apply an operation to a set, map, sketch or counter",
		Long: `Apply an operation to a value of a data type, and print the new value. If JSON is missing or is "-",
the operation is read from --file or from standard input. The bucket type decides which operations
are valid. These types need no setup:

  --type sets      {"add":"a", "add_all":["b"], "remove":"c", "remove_all":["d"]}
  --type gsets     {"add":"a", "add_all":["b"]}
  --type hlls      {"add":"a", "add_all":["b"]}
  --type maps      {"update":{"visits_counter":1, "name_register":"Anna"}, "remove":["tags_set"]}
  --type counters  5

To remove an element or field, pass the context from "get --context-only" with --context. Without
a context, the operation fails if the element or field does not exist.

See docs/develop/data-types.md.`,
		Example: `  cartwheel update carts anna '{"add_all":["milk","tea"]}' --type sets
  cartwheel update users anna '{"update":{"logins_counter":1,"admin_flag":"enable"}}' --type maps
  echo '{"add":"anna"}' | cartwheel update visitors monday --type hlls`,
		Args: cmdutil.RangeArgs(2, 3),
		RunE: func(cmd *cobra.Command, args []string) error {
			op, err := readOperation(cmd, args[2:], file)
			if err != nil {
				return err
			}
			u.opts.Context = strings.TrimSpace(u.opts.Context)
			return u.apply(cmd, remote, args, op)
		},
	}
	cmd.Flags().StringVar(&file, "file", "", "read the operation from this `file`")
	cmd.Flags().StringVar(&u.opts.Context, "context", "", "context from an earlier get; removals undo only the updates that the get saw")
	u.addTo(cmd)
	return cmd
}

// readOperation returns the operation from the optional argument in args, from the file, or from standard input.
func readOperation(cmd *cobra.Command, args []string, file string) (client.RawOp, error) {
	switch {
	case len(args) > 0 && file != "":
		return nil, exit.Usagef("give the operation either as an argument or with --file, but not both")
	case len(args) > 0 && args[0] != "-":
		return client.RawOp(args[0]), nil
	case file != "" && file != "-":
		f, err := os.Open(file)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		cmd.SetIn(f)
	}
	return cmdutil.ReadInput(cmd)
}

// updateFlags has the flags that "incr" and "update" share.
type updateFlags struct {
	key   client.Key
	opts  client.ApplyOptions
	show  getOutput
	quiet bool
}

func (u *updateFlags) addTo(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVarP(&u.quiet, "quiet", "q", false, "do not request or print the new value")
	f.BoolVarP(&u.show.verbose, "verbose", "v", false, "also print the receipt (how many replicas responded) and any context to standard error")
	addTTLFlag(f, &u.opts.TTL, "the bucket's ttl if it has one, or else no change")
	addRequestIDFlag(f, &u.opts.RequestID)
	cmdutil.AddJSONFlag(cmd, &u.show.json)
	cmdutil.AddRequestFlags(f, &u.key, &u.opts.Quorum)
	cmdutil.AddReadFlags(f, &u.opts.Quorum)
	cmdutil.AddWriteFlags(f, &u.opts.Quorum)
	cmdutil.AllowNegativeNumbers(cmd)
	f.Lookup("type").Usage = `bucket type (default: the type "counters")`
}

// apply applies op to the bucket and key that args starts with, and prints the result.
func (u *updateFlags) apply(cmd *cobra.Command, remote *connect.Remote, args []string, op client.Operation) error {
	if u.quiet && u.show.json {
		return exit.Usagef("--quiet cannot be combined with --json")
	}
	u.key.Bucket, u.key.Key = args[0], args[1]
	u.opts.ReturnValue = !u.quiet
	if err := checkRequestID(u.opts.RequestID); err != nil {
		return err
	}
	return remote.WithClient(func(c *client.Client) error {
		u.opts.RequestID, u.opts.FirstAttempt = resolveRequestID(u.opts.RequestID)
		value, err := c.Apply(cmd.Context(), u.key, op, u.opts)
		if missed, ok := errors.AsType[*client.QuorumError](err); ok && !errors.Is(missed, client.ErrNotReady) {
			err = missed // the node's own explanation says more than that the outcome is unknown
		}
		if err != nil {
			return errmsg.WithRequestID(err, u.opts.RequestID)
		}
		incomplete := remote.CheckComplete()
		if u.opts.ReturnValue && len(value.JSON) == 0 {
			output.Warn(cmd.ErrOrStderr(), "cartwheel: the update succeeded, but the node returned no value")
			incomplete = exit.Code(exit.Partial)
		}

		u.key.Type = cmp.Or(u.key.Type, "counters")
		return cmp.Or(u.show.printTyped(cmd.OutOrStdout(), cmd.ErrOrStderr(), u.key, value), incomplete)
	})
}
