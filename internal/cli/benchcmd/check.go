package benchcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/spf13/cobra"

	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/tools/check"
)

// checkOptions are the flags of "check".
type checkOptions struct {
	cfg    check.Config
	judge  string
	asJSON bool
	keep   bool
}

// expandWorkloads replaces the names of groups in the value of --workload. "all" stands for the
// workloads on plain objects, "datatypes" for those on data types, and "linearizable" for those on
// linearizable keys.
func expandWorkloads(names []string) []string {
	for _, group := range []struct {
		name    string
		members []string
	}{{allWorkloads, check.Workloads()}, {"datatypes", check.TypedWorkloads()}, {"linearizable", check.LinearizableWorkloads()}} {
		if slices.Contains(names, group.name) {
			others := slices.DeleteFunc(names, func(name string) bool { return name == group.name || slices.Contains(group.members, name) })
			names = append(others, group.members...)
		}
	}
	return names
}

// allWorkloads is the default of --workload.
const allWorkloads = "all"

// newCheckCmd returns "check", which runs workloads against a cluster, or reads a saved history,
// and exits with code 1 if it finds a consistency violation.
func newCheckCmd(remote *connect.Remote) *cobra.Command {
	var o checkOptions
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Test a cluster for lost writes, stale reads and resurrected values",
		Long: `Run concurrent clients against all the given endpoints, and record a history of their operations.
Then wait for the replicas to converge, read every key with r=all, and check the history for
consistency violations. The workloads are:

  sets      Adds unique elements to sets, and merges siblings by union. No element may be lost.
  register  Overwrites values, with and without a context. Every value must either survive or
            have been replaced by a client that had read it.
  counter   Increments counters by read-modify-write. No increment may be lost.
  session   Uses strict quorums. A client must always see its own earlier reads and writes.
  lww       Runs the sets workload on a last-write-wins bucket. Lost elements are counted, but
            are not violations.

The workloads on data types run only if --workload names them, or the group datatypes. Their clients
retry each request with one request id, at any node, until the request is acknowledged.

  typed-counter  Increments counters. The sum must equal the number of acknowledged increments.
  typed-set      Adds and removes elements. No add may be lost, and no removed element may return.

These workloads also send some requests with strict quorums (pr, pw or sloppy_quorum=false). A
strict read must return every strict write that was acknowledged before the read started.

The workloads on linearizable keys run only if --workload names them, or the group linearizable.
They create the bucket type consistent if necessary.

  cas   Reads, writes and deletes keys, mostly with conditions. The history of each key must be
        linearizable. A violation is saved as a web page next to the history file.
  lock  Acquires, renews and releases locks. Fencing tokens must rise, and leases must not overlap.

The workload feed also runs only if --workload names it. Clients write and delete keys, while a
mirror follows the change feed through random nodes. At the end, the mirror must equal the bucket.

--n, --r and --w set the quorums as properties of all test buckets that are not linearizable, and
add the workload quorums. Its clients write a key, replace or delete the value, and read the key at
once, through random endpoints. If R+W>N, the read must be fresh unless an owner has failed. One
client then also runs alone before the load, for half of --for and at most 30 seconds.

check creates buckets named PREFIX-RANDOM-WORKLOAD. It drops them after a run without violations,
and otherwise keeps them for inspection. The exit code is 1 if there is a violation, if a key could
not be read at the end, or if the linearizability checker ran out of time.

See docs/measure/fault-injection.md.`,
		Args: cmdutil.RangeArgs(0, 0),
	}
	f := cmd.Flags()
	normal := check.Config{}.WithDefaults()
	f.DurationVar(&o.cfg.For, "for", normal.For, "how long to run the workloads")
	f.DurationVar(&o.cfg.Settle, "settle", normal.Settle, "how long to wait at the end for the replicas to converge")
	f.DurationVar(&o.cfg.Timeout, "timeout", normal.Timeout, "timeout for each operation")
	f.IntVar(&o.cfg.Clients, "clients", normal.Clients, "number of concurrent clients")
	f.Float64Var(&o.cfg.Rate, "rate", normal.Rate, "operations per second for each client")
	f.IntVar(&o.cfg.Keys, "keys", normal.Keys, "number of keys that each workload uses at a time")
	f.IntVar(&o.cfg.HotKeys, "hot-keys", normal.HotKeys, "number of hot keys, which together receive half of all operations")
	f.Uint64Var(&o.cfg.Seed, "seed", 0, "random `seed` for the clients and the faults (default: a random number, which is printed)")
	f.StringSliceVar(&o.cfg.Workloads, "workload", []string{allWorkloads}, "comma-separated `workloads` to run: sets, register, counter, "+
		"session, lww, all (these five), typed-counter, typed-set, datatypes (these two), cas, lock, linearizable (these two), feed or quorums")
	f.IntVarP(&o.cfg.N, "n", "n", 0, "replica `count` (N) of the test buckets (default: the cluster's N)")
	f.StringVarP(&o.cfg.R, "r", "r", "", "read `quorum` of the test buckets: a number, one, quorum or all (default: quorum)")
	f.StringVarP(&o.cfg.W, "w", "w", "", "write `quorum` of the test buckets, with the same values as --r")
	f.StringVar(&o.cfg.Prefix, "bucket-prefix", normal.Prefix, "prefix for the names of the test buckets")
	f.StringVar(&o.cfg.History, "history", "", "write the history as JSON lines to this `file` (default: a temporary file that is kept after "+
		"a violation)")
	f.BoolVar(&o.cfg.Weak, "weak", false, "send some writes with w=1; such a write can be lost if a single disk is lost")
	f.StringVar(&o.cfg.Chaos, "chaos", "", "`URL` of the chaos controller of \"cartwheel dev --chaos\", to kill, pause and partition nodes "+
		"during the run")
	f.BoolVar(&o.cfg.Wipe, "wipe", false, "with --chaos, also simulate lost disks by deleting all objects on one node at a time")
	f.StringVar(&o.judge, "judge", "", "check a saved history `file` instead of running against a cluster")
	f.BoolVar(&o.keep, "keep", false, "keep the test buckets even if there are no violations")
	cmdutil.AddJSONFlag(cmd, &o.asJSON)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if o.judge != "" {
			return checkSavedHistory(cmd, o)
		}
		if err := rejectEmptyQuorums(cmd); err != nil {
			return err
		}
		if !f.Changed("seed") {
			o.cfg.Seed = rand.Uint64()
		}
		to, err := remote.ClientConfig()
		if err != nil {
			return err
		}
		o.cfg.Endpoints, o.cfg.TLS, o.cfg.Token = to.Endpoints, to.TLS, to.Token
		o.cfg.Workloads = expandWorkloads(o.cfg.Workloads)
		// Validate before the run applies its defaults, which would silently replace a zero that
		// the user has typed.
		if err := o.cfg.Validate(); err != nil {
			return exit.Usagef("%v", errmsg.Plain(err))
		}
		if err := remote.CheckReachable(cmd.Context()); err != nil {
			return err
		}
		return runCheck(cmd, remote, o)
	}
	return cmd
}

// rejectEmptyQuorums returns a usage error if --n, --r or --w was given the value that means "not set".
func rejectEmptyQuorums(cmd *cobra.Command) error {
	for _, name := range []string{"n", "r", "w"} {
		flag := cmd.Flags().Lookup(name)
		if flag.Changed && flag.Value.String() == flag.DefValue {
			return exit.Usagef("--%s must be at least 1", name)
		}
	}
	return nil
}

// checkSavedHistory checks the history file given with --judge, and prints the report. It returns
// the exit code Failed as an error if there are violations, and a usage error if a flag for a live
// run, such as --for, was given.
func checkSavedHistory(cmd *cobra.Command, o checkOptions) error {
	var conflicts error
	for _, name := range []string{"for", "settle", "seed", "workload", "history", "chaos", "n", "r", "w"} {
		if cmd.Flags().Changed(name) {
			conflicts = errors.Join(conflicts, fmt.Errorf("--%s cannot be combined with --judge", name))
		}
	}
	if conflicts != nil {
		return exit.UsageError(conflicts)
	}
	report, err := check.Verify(check.ReadHistory(o.judge))
	if err != nil {
		return err
	}
	return printReport(cmd, o, report, o.judge)
}

// runCheck runs the workloads with a progress display, and prints the report. It returns the exit
// code Failed as an error if there are violations. It drops the test buckets only after a clean run
// without --keep.
func runCheck(cmd *cobra.Command, remote *connect.Remote, o checkOptions) error {
	run, err := check.New(o.cfg)
	if err != nil {
		return exit.Usagef("%v", errmsg.Plain(err))
	}
	stderr := cmd.ErrOrStderr()
	if !o.asJSON {
		output.Warn(stderr, "seed %d", o.cfg.Seed)
	}
	stop := showCheckProgress(stderr, run.Progress)
	report, path, err := run.Execute(cmd.Context())
	stop()
	if _, isUsageError := errors.AsType[check.QuorumsError](err); isUsageError {
		return exit.Usagef("%v", errmsg.Plain(err))
	}
	if err != nil {
		if path != "" && !errors.Is(err, context.Canceled) {
			output.Warn(stderr, "the incomplete history is in %s", path)
		}
	} else {
		err = printReport(cmd, o, report, path)
	}
	switch {
	case err == nil && !o.keep:
		return dropTestBuckets(cmd, remote, run.Buckets())
	case !o.asJSON && (report != nil || path != ""):
		output.Warn(stderr, `the test buckets were kept; use "cartwheel bucket drop" to remove %s`, listBuckets(run.Buckets()))
	}
	return err
}

// checkResult is the output of "check --json".
type checkResult struct {
	*check.Report
	History string `json:"history,omitempty"` // the history file, or empty if it was temporary
}

// printReport saves the visualizations of the history at path, and prints its report. It returns the
// exit code Failed as an error if the report has violations.
func printReport(cmd *cobra.Command, o checkOptions, report *check.Report, path string) error {
	if err := report.SaveVisualizations(path); err != nil {
		output.Warn(cmd.ErrOrStderr(), "%v", errmsg.Plain(err)) // the report is complete without them
	}
	out := cmd.OutOrStdout()
	var err error
	if o.asJSON {
		err = json.NewEncoder(out).Encode(checkResult{report, path})
	} else {
		_, err = fmt.Fprint(out, renderCheck(output.NewPalette(out), report, path))
	}
	if err != nil {
		return err
	}
	if !report.Clean {
		return exit.Code(exit.Failed) // the report already explains the failure
	}
	return nil
}
