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
	"strconv"
	"strings"
	"syscall"
	"time"

	"cartwheel/internal/tools/bench"
)

// options are the flags.
type options struct {
	plan
	only           string
	cartwheel      string
	json, markdown string
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func parse(args []string, stderr io.Writer) (*options, error) {
	o := &options{}
	f := flag.NewFlagSet("peers", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.StringVar(&o.only, "systems", strings.Join(names(systems()), ","), "the systems to measure, separated by commas")
	f.StringVar(&o.cartwheel, "cartwheel", "", "Cartwheel's binary (default: build it from this source)")
	f.IntVar(&o.clients, "clients", 64, "clients, each with one request outstanding")
	f.IntVar(&o.keys, "keys", 10_000, "keys, drawn uniformly")
	grow := f.String("grow", "60000,160000,1000000,1600000", "larger numbers of keys, at which cartwheel, cartwheel-512m and etcd-shared are measured again")
	f.IntVar(&o.bytes, "bytes", 1024, "size of a value")
	f.DurationVar(&o.warmUp, "warm-up", 300*time.Millisecond, "length of the warm-up before each trial")
	f.DurationVar(&o.measure, "for", time.Second, "length of each trial")
	f.DurationVar(&o.tailFor, "tail", 6*time.Second, "length of each tail-latency trial; 0 skips these trials")
	f.IntVar(&o.rounds, "rounds", 5, "number of rounds; the systems are restarted for each round")
	f.IntVar(&o.turns, "turns", 4, "trials of each operation and system in a round")
	f.StringVar(&o.dir, "dir", "", "where data directories are made (default: the system's temporary directory)")
	f.Uint64Var(&o.seed, "seed", 1, "random seed for the order of keys and systems")
	f.StringVar(&o.json, "json", "", "file for the results as JSON")
	f.StringVar(&o.markdown, "markdown", "", "file for the table as markdown")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if f.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q: this command accepts only flags", f.Arg(0))
	}
	if o.clients < 1 || o.clients > 10_000 || o.keys < 1 || o.bytes < 1 || o.bytes > 1<<20 || o.rounds < 1 || o.turns < 1 ||
		o.measure <= 0 || o.warmUp < 0 || o.tailFor < 0 {
		return nil, errors.New("use 1 to 10000 clients, values of 1 byte to 1 MiB, at least one key, round and trial, and durations above 0")
	}
	for text := range strings.FieldsSeq(strings.ReplaceAll(*grow, ",", " ")) {
		keys, err := strconv.Atoi(text)
		if err != nil || keys < 0 {
			return nil, fmt.Errorf("--grow %q: use numbers of keys, separated by commas", text)
		}
		if keys > o.keys && !slices.Contains(o.larger, keys) {
			o.larger = append(o.larger, keys)
		}
	}
	slices.Sort(o.larger)
	return o, nil
}

// run returns the exit code: 0 if at least two systems were measured, 1 if not, 2 for wrong usage.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	o, err := parse(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		fmt.Fprintln(stderr, "peers:", err)
		return 2
	}
	report, err := o.run(ctx, stderr)
	if report != nil { // what there is, if it was interrupted
		report.Command = strings.Join(append([]string{"bin/peers"}, args...), " ")
		err = errors.Join(err, o.write(report, stdout))
		if compared := names(report.Rows); err == nil && len(compared) < 2 {
			err = errors.New("nothing to compare: fewer than two systems were measured")
		}
	}
	if err != nil {
		fmt.Fprintln(stderr, "peers:", err)
		return 1
	}
	return 0
}

// run makes the comparison. With an error there may be a report of what was done before.
func (o *options) run(ctx context.Context, log io.Writer) (*Report, error) {
	began := time.Now()
	dir, err := os.MkdirTemp(o.dir, "cartwheel-peers-")
	if err != nil {
		return nil, fmt.Errorf("make a directory for the data: %w", err)
	}
	defer os.RemoveAll(dir)
	o.dir, o.log = dir, log
	missing, err := o.find(ctx)
	if err != nil {
		return nil, err
	}
	fsync, err := fsyncMicros(dir)
	if err != nil {
		return nil, err
	}
	report := &Report{
		Schema: reportSchema, Began: began, Machine: bench.Machine(), FileSystem: fileSystem(ctx, dir), FsyncMicros: fsync, Missing: missing,
		Load: Settings{o.clients, o.keys, o.bytes, o.warmUp.Seconds(), o.measure.Seconds(), o.tailFor.Seconds(), o.rounds, o.turns},
	}
	fmt.Fprintf(log, "%d systems, %d rounds: about %v\n", len(o.systems), o.rounds, o.takes().Round(time.Second))
	err = o.compare(ctx, report)
	report.Seconds = time.Since(began).Seconds()
	return report, err
}

func (o *options) write(report *Report, stdout io.Writer) error {
	table := report.table()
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
	return err
}

// find sets the systems that can be run, and returns why the others of the wanted ones cannot.
func (o *options) find(ctx context.Context) (missing []string, err error) {
	known := systems()
	wanted := strings.Split(o.only, ",")
	for i, name := range wanted {
		if !slices.Contains(names(known), name) || slices.Contains(wanted[:i], name) {
			return nil, fmt.Errorf("--systems %q: choose from %s, without repeating a name", name, strings.Join(names(known), ", "))
		}
	}
	for _, name := range wanted {
		s := known[slices.Index(names(known), name)]
		if err := o.prepare(ctx, s); err != nil {
			missing = append(missing, name+": "+err.Error())
			fmt.Fprintln(o.log, missing[len(missing)-1])
			continue
		}
		o.systems = append(o.systems, s)
	}
	return missing, context.Cause(ctx)
}

// prepare finds the program of a system and asks it for its version.
func (o *options) prepare(ctx context.Context, s *system) (err error) {
	ask := "--version"
	if s.source != "" {
		ask = "version"
		if s.program, err = o.programOf(ctx, s.source); err != nil {
			return err
		}
	}
	if _, err := exec.LookPath(s.program); err != nil {
		return fmt.Errorf("%s is not installed; on Debian: apt-get install %s", s.program, s.debian)
	}
	out, err := exec.CommandContext(ctx, s.program, ask).Output()
	if err != nil {
		return fmt.Errorf("run %s %s: %w", s.program, ask, err)
	}
	line, _, _ := bytes.Cut(out, []byte("\n"))
	s.version = string(bytes.TrimSpace(line))
	return nil
}

// programOf returns the path of a program of this repository. Cartwheel's is built once, unless one was given.
func (o *options) programOf(ctx context.Context, source string) (path string, err error) {
	if source != cartwheelSource {
		return o.build(ctx, source)
	}
	if o.cartwheel == "" {
		if o.cartwheel, err = o.build(ctx, source); err != nil {
			return "", err
		}
	}
	return filepath.Abs(o.cartwheel) // servers run in directories of their own
}

// build builds a program as the Makefile does, and returns its path.
func (o *options) build(ctx context.Context, source string) (string, error) {
	to, err := filepath.Abs(filepath.Join(o.dir, filepath.Base(source)))
	if err != nil {
		return "", err
	}
	fmt.Fprintln(o.log, "building", source)
	script := `export GOFLAGS= && cd "$(go list -m -f '{{.Dir}}' cartwheel)" && mended=$(go run ./internal/devtools/badgerpatch) &&
		GOFLAGS=$mended CGO_ENABLED=0 go build -trimpath -tags nethttpomithttp2 -ldflags '-s -w' -o "$0" "$1"`
	if out, err := exec.CommandContext(ctx, "sh", "-c", script, to, source).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", source, err, out)
	}
	return to, nil
}
