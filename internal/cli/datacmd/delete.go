package datacmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
)

// newDeleteCmd returns "delete", which deletes a key, and exits with code 3 if there was nothing to
// delete.
func newDeleteCmd(remote *connect.Remote) *cobra.Command {
	var (
		key     client.Key
		opts    client.DeleteOptions
		verbose bool
	)
	cmd := &cobra.Command{
		Use:   "delete BUCKET KEY",
		Short: "Delete a key",
		Long: `Delete a key. With --context from "get --context-only", only the values that the get returned are
deleted, and a newer write survives unless the bucket has allow_mult=false.

Without --context, the node reads the key first and deletes the values that it finds. This read
needs R replicas, so use --rw 1 when only one node is up. A retry with --request-id but without
--context always reads from a majority.

In a consistent bucket type, --if-version deletes the key only if it still has that version.
To delete all keys with a prefix, use "cartwheel bucket drop BUCKET --prefix PREFIX".

See docs/develop/expiry-and-deletes.md and docs/develop/linearizable.md.`,
		Example: `  cartwheel delete fruit plum
  CONTEXT=$(cartwheel get fruit pear --context-only); cartwheel delete fruit pear --context "${CONTEXT:?}" -v`,
		Args: cmdutil.RangeArgs(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			key.Bucket, key.Key = args[0], args[1]
			if err := checkRequestID(opts.RequestID); err != nil {
				return err
			}
			opts.Context = strings.TrimSpace(opts.Context)
			return remote.WithClient(func(c *client.Client) error {
				opts.RequestID, opts.FirstAttempt = resolveRequestID(opts.RequestID)
				receipt, err := c.Delete(cmd.Context(), key, opts)
				_, mayBeApplied := errors.AsType[*client.IndeterminateError](err)
				isNew := opts.FirstAttempt && !mayBeApplied
				if quorumErr, ok := errors.AsType[*client.QuorumError](err); ok && quorumErr.Requirement == "R" && isNew {
					receipt, err = deleteAtOneReplica(cmd.Context(), c, key, opts, err)
				}
				if missing, ok := errors.AsType[*client.NotFoundError](err); ok {
					defer noteIfKeyIsElsewhere(cmd.Context(), remote, key)
					return reportNothingToDelete(cmd, missing)
				}
				if short, ok := errors.AsType[*client.QuorumError](err); ok && short.Requirement == "R" && opts.Context == "" {
					err = errmsg.WithAdvice(err, "use --rw 1 to delete when only one replica is up (omit --request-id, which needs a majority)")
				}
				if err != nil {
					return errmsg.WithRequestID(err, opts.RequestID)
				}
				return cmp.Or(printReceipt(cmd, verbose, receipt), remote.CheckComplete())
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&opts.Context, "context", "", "context from an earlier get; a newer value is not deleted, unless the bucket has allow_mult=false")
	f.StringVar(&opts.RW, "rw", "", "quorum for both the read and the write of the delete, unless --r or --w is set"+cmdutil.ZoneQuorumHelp)
	f.BoolVarP(&verbose, "verbose", "v", false, "print the receipt, which shows how many replicas acknowledged the write")
	addIfVersionFlag(f, &opts.IfVersion)
	addRequestIDFlag(f, &opts.RequestID)
	cmdutil.AddRequestFlags(f, &key, &opts.Quorum)
	cmdutil.AddReadFlags(f, &opts.Quorum)
	cmdutil.AddWriteFlags(f, &opts.Quorum)
	return cmd
}

// deleteAtOneReplica retries a delete that has failed with the error original, because the node
// could not read from a majority. If the delete has R=1 and no context, this function reads the
// context from one replica and deletes with that context. Otherwise it returns original.
//
// A node needs the majority only to recognize a repeated delete without a context. A delete with a
// context is safe to repeat anyway.
func deleteAtOneReplica(ctx context.Context, c *client.Client, key client.Key, opts client.DeleteOptions, original error) (client.Receipt, error) {
	if opts.Context != "" || !readsOneReplica(ctx, c, key, opts.Quorum) {
		return client.Receipt{}, original
	}

	read := opts.Quorum
	read.R = "1"
	object, err := c.Get(ctx, key, client.GetOptions{Quorum: read})
	if err != nil {
		return client.Receipt{}, err
	}

	opts.Context = object.Context
	return c.Delete(ctx, key, opts)
}

// readsOneReplica reports whether a delete has R=1, because of its flags or the bucket's properties. It returns false if
// it needs the properties and cannot read them.
func readsOneReplica(ctx context.Context, c *client.Client, key client.Key, q client.Quorum) bool {
	isSet := func(value string) bool { return value != "" && value != "default" }
	name, value := "rw", q.RW
	if isSet(q.R) || isSet(q.W) {
		name, value = "r", q.R
	}
	switch {
	case isSet(value):
	case isSet(q.Consistency):
		return q.Consistency == client.ConsistencyEventual
	default:
		props, err := c.Properties(ctx, client.Bucket{Type: key.Type, Name: key.Bucket})
		if err != nil {
			return false
		}
		value = fmt.Sprint(props[name])
	}
	return value == "1" || value == "one"
}

// reportNothingToDelete prints that the key had no value, and returns the exit code NotFound.
func reportNothingToDelete(cmd *cobra.Command, missing *client.NotFoundError) error {
	reason := "was not found"
	if missing.Deleted {
		reason = "was already deleted"
	}
	output.Warn(cmd.ErrOrStderr(), "cartwheel: nothing to delete: %s %s", output.Printable(missing.Key.String()), reason)
	return exit.Code(exit.NotFound)
}
