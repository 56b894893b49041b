package benchcmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cartwheel/client"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/tools/bench"
	reports "cartwheel/internal/tools/bench/report"
	results "cartwheel/internal/tools/bench/result"
)

// stdoutPath is the file name that stands for standard output.
const stdoutPath = "-"

// newBenchCmd returns "bench", which measures configurations of N, R and W on a running cluster or
// on a temporary local one.
func newBenchCmd(remote *connect.Remote, version string) *cobra.Command {
	o := benchOptions{cfg: bench.Config{Version: version}}
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Measure how N, R and W affect latency, stale reads and availability",
		Long: `Run the same workload once for each configuration of N, R and W. The command prints throughput,
latency, errors and stale reads. It recommends one configuration that survived the tested faults,
with the curl command that sets it on a bucket, or says why it cannot judge.

There are two kinds of write: one that does not read first, like a PUT with a context, and the PUT
below /v1 without a context, which reads first. The second kind needs its own copy of the keys, and
is measured for an additional quarter of --for. --writes selects one kind, which is then measured
for all of --for, and loads the keys only once.

With --local NODES, bench starts a temporary cluster on this machine, and --latency simulates the
network of a LAN, of availability zones or of regions. It also accepts your own round-trip times:
10ms applies between any two nodes, or with --zones between the zones, and 20ms,60ms,70ms applies
between the sites 1-2, 1-3 and 2-3. Without --local, bench measures a running cluster. List all of its
nodes, so that the requests are spread over them, and stale reads can be counted.

The column "tolerates" gives the number of failed owners that a configuration tolerates, and
--during kill:2 tests two failures. The column "siblings" counts the reads that met a conflict.

--count 5 measures all configurations in five rounds, and calls a configuration faster only if the
ranges do not overlap. To compare two separate runs, add --benchstat FILE to each, and pass both
files to benchstat (golang.org/x/perf/cmd/benchstat). Both runs need the same --workload, --clients,
--rate, --keys and --value.

--n, --r and --w accept lists, and every possible combination is measured. Alternatively, --matrix
lists individual configurations, separated by spaces. A configuration is a comma-separated list of
settings: n, sloppy (true or false), and r, w, pr, pw and dw (a number, one, quorum or all).
r and w may also be local_quorum or each_quorum. --matrix also accepts these names:

  all      every R and W from 1 to N
  classic  R=1 W=1, majority quorums, R=1 W=N, and R=N W=1
  zones    R=1 W=1, local quorums, R=local_quorum W=each_quorum, and majority quorums
  default  requests without quorum parameters

With --r, --w or --local, the defaults change to --workload mixed:0.5, --keys 2000, two clients per
given address or local node, --warm-up 500ms, --for 3s (plus 6s per fault), --staleness for 2s (with
at least two addresses) and --matrix classic. During a network partition, configurations with R+W>N
are then also measured with strict quorums.

With --zones, the default is --matrix zones, and --during partition cuts off the last zone. Stale
reads are counted separately for the zone of the write and for the other zones. N counts per zone,
unless you ask for an N, a number above 1, quorum, all or ring-aware routing. With an N per zone,
numbers and quorum are local, and --matrix zones measures each_quorum instead of majority quorums.

--matrix consistency measures four steps in one table, with the same changed defaults: eventual
(R=1 W=1), session (R=1 W=1 with session tokens), quorum (majorities) and linearizable. It creates
the bucket type consistent if necessary. The cluster can then no longer be downgraded to a release
without linearizable keys.

The workloads increment, get-counter, set-add and get-set use the built-in bucket types counters and
sets. --workload datatypes measures counters and sets next to plain objects with one configuration,
and prints the ratios of their throughputs. It keeps the ordinary defaults even with --local.
--workload indexes likewise measures the costs of secondary indexes, relative to plain requests.

With --rate, the load is an open loop. Latency is measured from the scheduled start of each
operation, so a stall shows in every operation that it delays. The probes keep to the same rate, and
during a fault they run in addition to the load. A rate below 40 can raise the default of --for, so
that each fault has 20 probes. A rate below 100 can likewise raise the default of --staleness-for.
The keys of the load are still written at full speed beforehand.

bench creates the buckets that the run needs: PREFIX-RANDOM-nN with allow_mult=false, and
PREFIX-RANDOM-nN-v1, which keeps siblings. For values above 1 MiB, it sets their max_value_bytes.
It drops the buckets at the end unless you pass --keep. The exit code is 1 if a
configuration had no successful operation.

See docs/measure/benchmark.md.`,
		Example: `  cartwheel bench --local 3 --latency regions --during kill --report report.html
  cartwheel bench --local 5 --n 3,5 --r 1,quorum --w 1,quorum --latency zones
  cartwheel bench --local 5 --n 3,5 --r quorum --w quorum --latency 10ms --during kill:2 --count 2
  cartwheel bench --local 5 --r 2 --w 2 --during partition
  cartwheel bench --local 6 --zones 2 --latency 60ms --during partition
  cartwheel bench --local 3 --workload datatypes
  cartwheel bench --local 3 --matrix consistency --latency zones

  export CARTWHEEL_ENDPOINT=http://10.0.0.1:8098,http://10.0.0.2:8098,http://10.0.0.3:8098
  cartwheel bench --r 1,2,3 --w 1,2,3
  cartwheel bench --r 2 --w 2 --count 6 --benchstat before.txt
  cartwheel bench --workload ycsb-b --keys 1000000 --value 100-4096 --rate 2000 --for 60s --json run.json
  cartwheel bench --n 3,5 --matrix "r=1,w=1 r=quorum,w=quorum r=quorum,w=quorum,sloppy=false"`,
		Args: cmdutil.RangeArgs(0, 0),
	}
	f := cmd.Flags()
	addBenchFlags(f, &o)
	cmd.SetFlagErrorFunc(benchFlagError)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := o.complete(f, remote); err != nil {
			return err
		}

		warnOfExtension(cmd.ErrOrStderr(), "json", o.json)
		warnOfExtension(cmd.ErrOrStderr(), "csv", o.csv)
		warnOfExtension(cmd.ErrOrStderr(), "report", o.html)
		warnOfExtension(cmd.ErrOrStderr(), "benchstat", o.benchstat)

		o.cfg.Command = commandLine(cmd, o.cfg.Seed)
		if o.cfg.Local {
			return runLocalBench(cmd, o)
		}
		return runBench(cmd, remote.WithEndpoints(o.cfg.Targets), o)
	}
	return cmd
}

// commandLine returns a shell command that repeats this run with the same seed. It omits settings
// that come from the environment.
func commandLine(cmd *cobra.Command, seed uint64) string {
	words := []string{cmd.CommandPath()}
	add := func(name, value string) {
		words = append(words, "--"+name+"="+output.ShellQuote(value))
	}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		switch v := f.Value.(type) {
		case pflag.SliceValue:
			// The values of --matrix contain commas, so they are separated by spaces.
			add(f.Name, strings.Join(v.GetSlice(), map[bool]string{true: " ", false: ","}[f.Name == "matrix"]))
		default:
			add(f.Name, v.String())
		}
	})
	if !cmd.Flags().Changed("seed") {
		add("seed", fmt.Sprint(seed))
	}
	return strings.Join(words, " ")
}

// runBench runs the benchmark with a progress display and writes the results, which are partial if
// the run was interrupted. It also returns an error if a configuration had no successful operation.
//
// Unless --keep or --local is set, it then uses remote to drop the test buckets, even after a
// failure. remote may be nil with --local.
func runBench(cmd *cobra.Command, remote *connect.Remote, o benchOptions) error {
	run, err := bench.New(o.cfg)
	if err != nil {
		return exit.Usagef("%v", errmsg.Plain(err))
	}
	if o.cfg.Workload == bench.CompareIndexes {
		return runIndexBench(cmd, remote, o, run)
	}
	stderr := cmd.ErrOrStderr()
	stop := showBenchProgress(stderr, run.Progress)
	result, err := run.Do(cmd.Context())
	stop()
	if !o.keep && !o.cfg.Local {
		defer dropTestBuckets(cmd, remote, run.Buckets()) // deferred so that the results are printed first
	}
	if result == nil {
		if errors.Is(err, client.ErrNotNode) && cmd.Flags().Changed("target") {
			return fmt.Errorf("%s; check the addresses in --target, and any proxy in between", errmsg.Brief(err))
		}
		if errors.Is(err, client.ErrUnreachable) && !client.Denied(err) && cmd.Flags().Changed("target") {
			return fmt.Errorf("no response (%s); start this node, or list only running nodes in --target", errmsg.Cause(err))
		}
		return err
	}
	if got := len(result.Cluster.Nodes); got < result.Cluster.Members && result.Cluster.Problem == "" {
		output.Warn(stderr, "requests were sent to only %d of %d members; list all members in --target to spread the load",
			got, result.Cluster.Members)
	}
	if err != nil {
		output.Warn(stderr, "the benchmark did not finish; these configurations were completed:")
	}
	result.Conclusion = reports.Conclude(result)
	if writeErr := writeResults(cmd, o, result); writeErr != nil {
		if err == nil {
			return writeErr
		}
		output.Warn(stderr, "%s", errmsg.Full(writeErr))
	}
	switch noSuccess := bench.CheckSuccesses(result); {
	case err != nil:
		return err
	case noSuccess != nil && o.cfg.Local:
		return fmt.Errorf("%s; if --for is very short, increase it", errmsg.Plain(noSuccess))
	case noSuccess != nil:
		return fmt.Errorf("%s; see \"cartwheel status\", and check that enough nodes are up for these quorums", errmsg.Plain(noSuccess))
	}
	return nil
}

// writeResults prints the results as a table or as JSON, and writes the files and
// charts that the flags request. A failure of one output does not prevent the others.
func writeResults(cmd *cobra.Command, o benchOptions, result *results.Run) error {
	out, stderr := cmd.OutOrStdout(), cmd.ErrOrStderr()
	asJSON := func(w io.Writer) error {
		e := json.NewEncoder(w)
		e.SetIndent("", " ")
		e.SetEscapeHTML(false) // the conclusion contains "R+W>N"
		return e.Encode(result)
	}
	var errs []error
	wrote := func(path string, err error) {
		if err == nil {
			output.Warn(stderr, "wrote %s", path)
		}
		errs = append(errs, err)
	}
	if o.json == stdoutPath {
		errs = append(errs, asJSON(out))
	} else {
		errs = append(errs, reports.Table(out, result, output.UseColour(out)))
	}
	if o.json != "" && o.json != stdoutPath {
		wrote(o.json, writeFile(o.json, asJSON))
	}
	if o.csv != "" {
		wrote(o.csv, writeFile(o.csv, func(w io.Writer) error { return reports.CSV(w, result) }))
	}
	if o.benchstat != "" {
		wrote(o.benchstat, writeFile(o.benchstat, func(w io.Writer) error { return reports.Benchstat(w, result) }))
	}
	if o.html != "" {
		wrote(o.html, writeFile(o.html, func(w io.Writer) error { return reports.HTML(w, result) }))
	}
	if o.png != "" {
		files, err := reports.PNG(o.png, result)
		wrote(output.Plural(len(files), "chart")+" in "+o.png, err)
	}
	return errors.Join(errs...)
}

// writeFile creates the file and fills it by calling content. It removes the incomplete file if
// writing fails.
func writeFile(path string, content func(io.Writer) error) error {
	f, err := os.Create(path)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	if err := errors.Join(content(f), f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, errors.Join(err, os.Remove(path)))
	}
	return nil
}
