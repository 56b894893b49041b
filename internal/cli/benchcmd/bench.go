package benchcmd

import (
	"cmp"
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
		Long: `Run the same workload with several configurations of N, R and W. The command
prints their latency, errors and stale reads. It ends with the configuration
that it recommends and the curl command that sets it, or says why it has none.

--local starts a temporary cluster. Without it, list all nodes of your running
cluster. The benchmark uses its own buckets, and drops them at the end.

With --local, --r or --w, the defaults suit a comparison of quorums:
--workload mixed:0.5, --keys 2000, --warm-up 500ms, --for 3s (plus 6s for each
fault), --staleness for 2s, and --matrix classic. --clients is then 2 for each
local node or listed address, but stays 64 with --rate.

The exit code is 1 if a configuration had no successful operation.

See docs/measure/benchmark.md.`,
		Example: `  # Which R and W should I use?
  cartwheel bench --local 3 --latency regions --during kill --report report.html

  # N=3 or N=5?
  cartwheel bench --local 5 --n 3,5 --r quorum --w quorum --during kill:2

  # What happens during a network partition, also between two data centres?
  cartwheel bench --local 3 --during partition
  cartwheel bench --local 6 --zones 2 --latency 60ms --during partition

  # What do stronger consistency levels, counters and sets cost?
  cartwheel bench --local 3 --matrix consistency --latency zones
  cartwheel bench --local 3 --workload datatypes

  # How does my running cluster behave, also while a node is down?
  export CARTWHEEL_ENDPOINT=http://db1:8098,http://db2:8098,http://db3:8098
  cartwheel bench --r 1,2,3 --w 1,2,3 --rate 100 --keys 200

  # Did my change make it slower? Compare two such files with benchstat.
  cartwheel bench --r 2 --w 2 --count 6 --benchstat before.txt`,
		Args: cmdutil.RangeArgs(0, 0),
	}
	f := cmd.Flags()
	addBenchFlags(f, &o)
	cmd.SetFlagErrorFunc(benchFlagError)
	cmdutil.ShowSwitchesPlainly(cmd)
	cmd.SetUsageTemplate(strings.ReplaceAll(cmd.UsageTemplate(), ".FlagUsages ", ".FlagUsagesWrapped 80 "))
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
func runBench(cmd *cobra.Command, remote *connect.Remote, o benchOptions) (err error) {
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
		// The drop is deferred so that the results are printed first.
		defer func() { err = cmp.Or(err, dropTestBuckets(cmd, remote, run.Buckets())) }()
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
	isHealthy := result.Cluster.Problem == "" && len(result.Cluster.Unreachable) == 0
	if got := len(result.Cluster.Nodes); got < result.Cluster.Members && isHealthy {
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

	// Standard output comes last, so that the recommendation stays on the screen.
	switch {
	case o.json == stdoutPath:
		errs = append(errs, asJSON(out))
	case output.IsTerminal(out):
		width := output.TerminalWidth(output.Unescaped(out))
		errs = append(errs, reports.TableForWidth(out, result, output.UseColour(out), width))
	default:
		errs = append(errs, reports.Table(out, result, false))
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
