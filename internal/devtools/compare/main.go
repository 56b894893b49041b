package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/tools/bench"
	"cartwheel/internal/tools/bench/workload"
)

// withoutRedis lists the systems that --linearizable, --failures and --more-data can measure.
const withoutRedis = cartwheelName + "," + etcdName

// largeValueRate is the default --rate for values above 1 MiB.
const largeValueRate = 5

// options holds the command's flags.
type options struct {
	plan
	systemNames         string
	cartwheel, baseline string
	json, markdown      string
	svg                 string
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func parseFlags(args []string, stderr io.Writer) (*options, error) {
	o := &options{}
	f := flag.NewFlagSet("peers", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.StringVar(&o.systemNames, "systems", strings.Join(systemNames(allSystems()), ","), "the systems to measure, separated by commas")
	f.BoolVar(&o.linearizableOnly, "linearizable", false, "measure only the linearizable operations, by default with --systems "+
		withoutRedis)
	f.BoolVar(&o.batchesOnly, "batches", false, "measure only batches and the single requests that they replace, by default with "+
		"--rounds 1 --turns 3")
	choiceFlag(f, &o.ops, "ops", "the operations to measure", allOps())
	f.IntVar(&o.batches.Clients, "batch-clients", 8, "clients in the trials with batches; 0 skips these trials")
	f.BoolVar(&o.failuresOnly, "failures", false, "measure only the latency while one server fails, by default with --systems "+
		withoutRedis+" --keys 500 --warm-up 1s")
	o.failures.defineFlags(f)
	f.BoolVar(&o.overloadOnly, "overload", false, "measure only served against offered load, by default with --systems "+
		strings.Join(systemNames(overloadSystems()), ",")+" --nodes 3 --warm-up 3s --for 8s")
	o.overload.defineFlags(f)
	f.BoolVar(&o.moreDataOnly, "more-data", false, "measure only large data, in memory and under a memory limit, by default with --systems "+
		withoutRedis+" --keys 1000000 --rounds 1 --turns 3 --for 5s --warm-up 2s")
	o.moreData.defineFlags(f)
	f.StringVar(&o.baseline, "baseline", "", "a second binary of Cartwheel, which is measured like the first of --systems")
	f.StringVar(&o.svg, "svg", "", "with --failures or --overload, file for the chart")
	f.StringVar(&o.cartwheel, "cartwheel", "bin/cartwheel", "Cartwheel's binary")
	f.IntVar(&o.clients, "clients", 64, "clients, each with one request outstanding")
	f.IntVar(&o.keys, "keys", 10_000, "keys, drawn uniformly")
	f.IntVar(&o.valueBytes, "bytes", 1024, "size of a value; above 1 MiB, the defaults are 64 keys and 8 clients, and batches are skipped")
	f.IntVar(&o.large.Bytes, "large-bytes", 100_000, "size of a value in the trials with large values; 0 skips these trials")
	f.IntVar(&o.large.Clients, "large-clients", 16, "clients in the trials with large values")
	f.DurationVar(&o.warmUp, "warm-up", 300*time.Millisecond, "length of the warm-up before each trial")
	f.DurationVar(&o.trialDuration, "for", 10*time.Second, "length of each trial")
	f.IntVar(&o.rounds, "rounds", 3, "number of rounds; the systems are restarted for each round")
	f.IntVar(&o.trials, "turns", 1, "trials of each operation and system in a round")
	f.StringVar(&o.dir, "dir", "", "where data directories are made (default: the system's temporary directory)")
	f.Uint64Var(&o.seed, "seed", 1, "random seed for the order of keys and systems")
	f.StringVar(&o.json, "json", "", "file for the results as JSON")
	f.StringVar(&o.markdown, "markdown", "", "file for the table as markdown")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	isFalse := func(set bool) bool { return !set }
	switch {
	case len(slices.DeleteFunc([]bool{o.linearizableOnly, o.batchesOnly, o.failuresOnly, o.overloadOnly, o.moreDataOnly}, isFalse)) > 1:
		return nil, errors.New("use only one of --linearizable, --batches, --failures, --overload and --more-data")
	case o.baseline != "" && o.failuresOnly:
		return nil, errors.New("--failures cannot measure a --baseline")
	case o.moreDataOnly:
		o.systemNames, o.keys, o.rounds, o.trials, o.trialDuration, o.warmUp = withoutRedis, 1_000_000, 1, 3, 5*time.Second, 2*time.Second
	case o.failuresOnly:
		o.systemNames, o.keys, o.warmUp, o.rounds = withoutRedis, 500, time.Second, 1
	case o.overloadOnly:
		o.systemNames = strings.Join(systemNames(overloadSystems()), ",")
		o.failures.nodes = []string{"3"}
		o.rounds, o.warmUp, o.trialDuration = 1, 3*time.Second, 8*time.Second
	case o.batchesOnly:
		o.rounds, o.trials = 1, 3
	case o.linearizableOnly:
		o.systemNames = withoutRedis
	}
	if o.valueBytes > valuesize.DefaultLimit {
		o.keys = workload.LargeValueKeys
		o.clients = workload.LargeValueClients
		o.failures.rate = largeValueRate
	}
	if err := f.Parse(args); err != nil { // Explicit flags replace these defaults.
		return nil, err
	}
	if err := errors.Join(o.checkFailureFlags(), o.checkOverloadFlags()); err != nil {
		return nil, err
	}
	if f.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q: this command accepts only flags", f.Arg(0))
	}
	if o.clients < 1 || o.clients > 10_000 || o.keys < 1 || o.valueBytes < 1 || o.valueBytes > valuesize.MaxLimit || o.rounds < 1 || o.trials < 1 ||
		o.trialDuration <= 0 || o.warmUp < 0 {
		return nil, errors.New("use 1 to 10000 clients, values of 1 to 8000000 bytes, at least one key, round and trial, and durations above 0")
	}
	if o.large.Bytes < 0 || o.large.Bytes > valuesize.MaxLimit || o.large.Clients < 1 || o.large.Clients > 10_000 {
		return nil, errors.New("use a --large-bytes of 0 to 8000000, and 1 to 10000 --large-clients")
	}
	if o.batches.Clients < 0 || o.batches.Clients > 10_000 {
		return nil, errors.New("use 0 to 10000 --batch-clients")
	}
	o.batches.Keys = min(maxBatchKeys, o.keys, bulkBytes/o.valueBytes)
	if o.batches.Keys == 0 && (o.batchesOnly || o.moreDataOnly) {
		return nil, errors.New("--batches and --more-data write in batches, so use --bytes of at most 1 MiB")
	}
	if o.batches.Keys == 0 || !o.isFullComparison() && !o.batchesOnly {
		o.batches = BatchSettings{}
	}
	if !o.moreDataOnly {
		o.moreData = MoreDataSettings{}
		return o, nil
	}
	return o, o.moreData.check(o.keys)
}

// choiceFlag defines a flag that selects some of the choices, and by default all of them.
func choiceFlag(f *flag.FlagSet, selected *[]string, name, usage string, choices []string) {
	*selected = choices
	f.Func(name, usage+", separated by commas (default "+strings.Join(choices, ",")+")", func(text string) error {
		*selected = strings.Split(text, ",")
		for i, choice := range *selected {
			if !slices.Contains(choices, choice) || slices.Contains((*selected)[:i], choice) {
				return fmt.Errorf("choose from %s, without repeating a name", strings.Join(choices, ", "))
			}
		}
		return nil
	})
}

// run runs the command and returns its exit code: 0 for success, 1 after an error, and 2 for a usage error.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	o, err := parseFlags(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		fmt.Fprintln(stderr, "peers:", err)
		return 2
	}
	if err := o.measureAndReport(ctx, args, stdout, stderr); err != nil {
		fmt.Fprintln(stderr, "peers:", err)
		return 1
	}
	return 0
}

// measureAndReport runs the comparison and writes its report. Except with --failures and --overload, which compare each
// system with itself, it is an error if fewer than two systems were measured.
func (o *options) measureAndReport(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	report, err := o.runComparison(ctx, stderr)
	if report != nil { // an interrupted comparison returns a partial report
		report.Command = strings.Join(append([]string{"bin/peers"}, args...), " ")
		err = errors.Join(err, o.writeReport(report, stdout))
		if err == nil && len(systemNames(report.Rows)) < 2 && !o.failuresOnly && !o.overloadOnly {
			err = errors.New("nothing to compare: fewer than two systems were measured")
		}
	}
	return err
}

// runComparison measures the selected systems in a temporary directory. It may return a partial
// report together with an error.
func (o *options) runComparison(ctx context.Context, log io.Writer) (*Report, error) {
	if o.moreDataOnly && os.Geteuid() != 0 {
		return nil, errors.New("run --more-data as root, because it locks files in memory and creates cgroups")
	}
	start := time.Now()
	dir, err := os.MkdirTemp(o.dir, "cartwheel-peers-")
	if err != nil {
		return nil, fmt.Errorf("make a directory for the data: %w", err)
	}
	defer os.RemoveAll(dir)
	o.dir, o.log = dir, log
	missing, err := o.selectSystems(ctx)
	if err != nil {
		return nil, err
	}
	fsync, err := fsyncMicros(dir)
	if err != nil {
		return nil, err
	}
	report := &Report{
		Schema: reportSchema, StartedAt: start, Machine: bench.Machine(), FileSystem: fileSystem(ctx, dir), FsyncMicros: fsync, Missing: missing,
		Load:    Settings{o.clients, o.keys, o.valueBytes, o.warmUp.Seconds(), o.trialDuration.Seconds(), o.rounds, o.trials},
		Batches: o.batches, MoreData: o.moreData,
	}
	if o.large.Bytes > 0 && o.isFullComparison() {
		report.Large = o.large
	}
	defer func() { report.Seconds = time.Since(start).Seconds() }()
	if o.failuresOnly {
		return report, o.runFailures(ctx, report)
	}
	if o.overloadOnly {
		return report, o.runOverload(ctx, report)
	}
	fmt.Fprintf(log, "%d systems, %d rounds: about %v\n", len(o.systems), o.rounds, o.estimateDuration().Round(time.Second))
	return report, o.runSessions(ctx, report)
}

// writeReport prints the report as Markdown, and saves it in the files that --json, --markdown
// and --svg name.
func (o *options) writeReport(report *Report, stdout io.Writer) error {
	table := report.renderMarkdown()
	if _, err := stdout.Write(table); err != nil {
		return fmt.Errorf("print the table: %w", err)
	}
	text, err := json.MarshalIndent(report, "", "  ")
	if err == nil && o.json != "" {
		err = os.WriteFile(o.json, append(text, '\n'), 0o644)
	}
	if err == nil && o.markdown != "" {
		err = os.WriteFile(o.markdown, table, 0o644)
	}
	if err != nil || o.svg == "" {
		return err
	}
	if report.Overload != nil {
		return report.Overload.writeChart(o.svg, listVersions(report.Systems))
	}
	return report.Failures.writeChart(o.svg, listVersions(report.Systems))
}

// selectSystems sets o.systems to the requested systems that can run on this machine. It returns a
// message for each system that cannot run, and an error for an unknown or repeated name.
func (o *options) selectSystems(ctx context.Context) (missing []string, err error) {
	known := allSystems()
	if o.overloadOnly {
		known = overloadSystems()
	}
	wanted := strings.Split(o.systemNames, ",")
	for i, name := range wanted {
		if !slices.Contains(systemNames(known), name) || slices.Contains(wanted[:i], name) {
			return nil, fmt.Errorf("--systems %q: choose from %s, without repeating a name", name, strings.Join(systemNames(known), ", "))
		}
	}
	for _, name := range wanted {
		s := known[slices.Index(systemNames(known), name)]
		if name == redisName && (o.linearizableOnly || o.failuresOnly || o.moreDataOnly) {
			return nil, fmt.Errorf("--linearizable, --failures and --more-data cannot measure %s: choose from %s", name, withoutRedis)
		}
		if err := s.locateProgram(ctx, o.cartwheel); err != nil {
			missing = append(missing, name+": "+err.Error())
			fmt.Fprintln(o.log, missing[len(missing)-1])
			continue
		}
		if largest := max(o.valueBytes, o.large.Bytes); largest > valuesize.DefaultLimit {
			s.raisedValueLimit = largest
		}
		o.systems = append(o.systems, s)
	}
	if o.baseline != "" {
		if len(o.systems) == 0 || !o.systems[0].isCartwheel {
			return nil, errors.New("with --baseline, the first of --systems must be " + cartwheelName + ", and it must be able to run")
		}
		s := *o.systems[0]
		s.name, o.systems = baselineName, append(o.systems, &s)
		err = s.locateProgram(ctx, o.baseline)
	}
	return missing, errors.Join(err, context.Cause(ctx))
}

// locateProgram finds the server binary of s, and sets s.program and s.version. cartwheel is the path of Cartwheel's binary.
func (s *system) locateProgram(ctx context.Context, cartwheel string) (err error) {
	versionArg := "--version"
	if s.isCartwheel {
		versionArg = "version"
		if s.program, err = filepath.Abs(cartwheel); err != nil { // The servers run in other working directories.
			return err
		}
	} else if _, err := exec.LookPath(s.program); err != nil {
		return fmt.Errorf("%s is not installed; on Debian: apt-get install %s", s.program, s.debianPackage)
	}
	out, err := exec.CommandContext(ctx, s.program, versionArg).Output()
	if err != nil {
		return fmt.Errorf("run %s %s: %w", s.program, versionArg, err)
	}
	line, _, _ := bytes.Cut(out, []byte("\n"))
	s.version = string(bytes.TrimSpace(line))
	return nil
}
