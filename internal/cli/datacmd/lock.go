package datacmd

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"cartwheel/client"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/data/props"
)

// unlockTimeout limits the release of a lock, which otherwise expires by itself.
const unlockTimeout = 5 * time.Second

// holderTimeout limits the read that finds out who holds a lock.
const holderTimeout = time.Second

// lockOptions are the arguments and flags of "lock".
type lockOptions struct {
	key       client.Key
	ttl, wait time.Duration
}

// newLockCmd returns "lock", which runs a command while it holds a lock.
func newLockCmd(remote *connect.Remote) *cobra.Command {
	o := lockOptions{ttl: 30 * time.Second}
	cmd := &cobra.Command{
		Use:   "lock BUCKET KEY -- COMMAND [ARGUMENT...]",
		Short: "Run a command while holding a lock",
		Long: `Wait for the lock at a key of a consistent bucket type, run COMMAND, and release the lock. The lock
is a lease that is renewed while COMMAND runs. The environment variable CARTWHEEL_FENCE has the
fencing token, a 64-bit integer that is higher for each new holder of the lock.

lock passes signals on to COMMAND and exits with its exit code. If the lease is lost, COMMAND and its
children get SIGTERM, and then SIGKILL before the lease can expire, and the exit code is 8. If the
lock is still held after --wait, COMMAND does not run and the exit code is 7.

The lock is held until the children of COMMAND have exited too. COMMAND has no controlling terminal,
so a prompt for a password fails.

See docs/develop/linearizable.md.`,
		Example: `  cartwheel lock jobs nightly --ttl 30s -- sh -c 'echo "the token is $CARTWHEEL_FENCE"'
  cartwheel lock jobs nightly --wait 0s -- date`,
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.ArgsLenAtDash() != 2 || len(args) < 3 {
				return exit.Usagef(`give a bucket and a key, then "--", and then the command; usage: %s`, cmd.UseLine())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			o.key.Bucket, o.key.Key = args[0], args[1]
			if o.wait < 0 {
				return exit.Usagef("--wait %v is negative", o.wait)
			}
			if _, err := exec.LookPath(args[2]); err != nil {
				return exit.Usagef("cannot run %q: %v", args[2], errors.Unwrap(err))
			}
			return remote.WithClient(func(c *client.Client) error {
				lease, err := o.acquire(cmd, c)
				if err != nil {
					return err
				}
				return o.runAndRelease(cmd, lease, exec.Command(args[2], args[3:]...))
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.key.Type, "type", props.BuiltInConsistentType, "bucket type, which must be consistent")
	f.Func("ttl", "`time` until the lock expires unless it is renewed, in seconds or as 30m, 12h or 7d (default: 30s)", ttlSetter(&o.ttl))
	f.DurationVar(&o.wait, "wait", 0, "how long to wait for another holder; 0s does not wait (default: no limit)")
	return cmd
}

// acquire returns the lease, or the error with which the command exits.
func (o *lockOptions) acquire(cmd *cobra.Command, c *client.Client) (*client.Lease, error) {
	ctx, stderr, name := cmd.Context(), cmd.ErrOrStderr(), output.Printable(o.key.String())
	lease, err := c.TryLock(ctx, o.key, o.ttl)
	if limited := cmd.Flags().Changed("wait"); errors.Is(err, client.ErrLocked) && (!limited || o.wait > 0) {
		output.Warn(stderr, "cartwheel: waiting for the lock %s, which another client holds", name)
		o.reportHolder(cmd, c)
		if limited {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, o.wait)
			defer cancel()
		}
		lease, err = c.Lock(ctx, o.key, o.ttl)
	}
	unknown, isUnknown := errors.AsType[*client.IndeterminateError](err)
	switch {
	case err == nil:
		return lease, nil
	case cmd.Context().Err() != nil:
		return nil, cmd.Context().Err()
	case errors.Is(err, client.ErrLocked), ctx.Err() != nil:
		output.Warn(stderr, "cartwheel: another client holds the lock %s, so the command was not run", name)
		o.reportHolder(cmd, c)
		return nil, exit.Code(exit.Condition)
	case isUnknown: // The code Unknown would suggest that the command has run.
		output.Warn(stderr, "cartwheel: the command was not run, and the lock %s may stay blocked for %v", name, o.ttl)
		if q, ok := errors.AsType[*client.QuorumError](unknown.Err); ok {
			// The node's first line advises a retry with the same request id, which this command cannot do.
			failure := *q
			_, causes, _ := strings.Cut(q.Message, "\n")
			failure.Message = "the lock could not be acquired\n" + causes
			return nil, &failure
		}
		return nil, unknown.Err
	}
	return nil, err
}

// reportHolder prints the lock's value, which names the holder's host and process.
func (o *lockOptions) reportHolder(cmd *cobra.Command, c *client.Client) {
	ctx, cancel := context.WithTimeout(cmd.Context(), holderTimeout)
	defer cancel()
	switch obj, err := c.Get(ctx, o.key, client.GetOptions{}); {
	case errors.Is(err, client.ErrNotFound):
		output.Warn(cmd.ErrOrStderr(), "cartwheel: the lock has just been released, and may be reserved for a client that has waited longer")
	case err != nil:
		output.Warn(cmd.ErrOrStderr(), "cartwheel: could not read who holds the lock: %s", errmsg.Brief(err))
	default:
		output.Warn(cmd.ErrOrStderr(), "cartwheel: the holder is %.200q", obj.Values[0].Body)
	}
}

// runAndRelease runs child under the lease, releases the lock, and returns the error that sets the exit code.
func (o *lockOptions) runAndRelease(cmd *cobra.Command, lease *client.Lease, child *exec.Cmd) error {
	stderr := cmd.ErrOrStderr()
	child.Env = append(os.Environ(), "CARTWHEEL_FENCE="+strconv.FormatUint(lease.Token(), 10))
	child.Stdin, child.Stdout, child.Stderr = cmd.InOrStdin(), output.Unescaped(cmd.OutOrStdout()), stderr
	if file, ok := child.Stdin.(*os.File); ok && term.IsTerminal(int(file.Fd())) {
		child.Stdin = nil // Job control does not apply to the command, so it could take input that is meant for the shell.
	}
	// The lease ends a tenth of the ttl before it can expire. The command gets half of that time to exit.
	code, runErr := supervisor{stop: lease.Done(), grace: o.ttl / 20, lingering: func(session int) {
		output.Warn(stderr, "cartwheel: the command has exited; holding the lock until the rest of its session %d has exited", session)
	}}.run(cmd.Context(), child)

	ctx, cancel := context.WithTimeout(context.WithoutCancel(cmd.Context()), min(unlockTimeout, o.ttl))
	defer cancel()
	switch err := lease.Unlock(ctx); {
	case errors.Is(err, client.ErrLeaseLost):
		output.Warn(stderr, "cartwheel: %s; the command may not have finished its work under the lock", errmsg.Brief(err))
		return exit.Code(exit.Unknown)
	case err != nil:
		output.Warn(stderr, "cartwheel: could not release the lock, which expires within %v: %s", o.ttl, errmsg.Brief(err))
	}
	if runErr != nil || code == exit.OK {
		return runErr
	}
	return exit.Code(code)
}
