// Command mutate plants one small bug at a time in the named files, and lists the bugs that no test
// notices. "make mutate" runs it, and internal/devtools/mutate/README.md describes its use.
//
// Compiling a package takes far longer than the tests that reach one line. The command therefore
// compiles all mutants into one test binary, from copies of the files, and selects a mutant with an
// environment variable. A first run of each test shows which mutants it could notice.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

type options struct {
	testDir   string
	pattern   string
	isLong    bool
	isAgain   bool
	budget    time.Duration
	resultDir string
}

func main() {
	o := options{resultDir: "test-results/survivors"}
	flag.StringVar(&o.testDir, "tests", "", "the directory of the tests, if it is not that of the files")
	flag.StringVar(&o.pattern, "run", ".", "use only the tests that match this regular expression")
	flag.BoolVar(&o.isLong, "long", false, "also use the tests that -short leaves out")
	flag.BoolVar(&o.isAgain, "again", false, "try only the survivors of the last run")
	flag.DurationVar(&o.budget, "budget", 2*time.Second, "the CPU time of the tests for one mutant")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := o.mutate(ctx, flag.Args(), os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutate:", err)
		os.Exit(1)
	}
}

// sourceFiles returns the arguments that are not tests, which must be the files of one package.
func sourceFiles(args []string) (files []string, err error) {
	for _, arg := range args {
		file := filepath.Clean(arg)
		switch {
		case !filepath.IsLocal(file) || filepath.Ext(file) != ".go":
			return nil, fmt.Errorf("%s is not the path of a Go file, relative to the repository", arg)
		case filepath.Dir(file) != filepath.Dir(args[0]):
			return nil, fmt.Errorf("%s and %s are in different packages; mutate one package at a time", args[0], arg)
		case !strings.HasSuffix(file, "_test.go") && !slices.Contains(files, file):
			files = append(files, file)
		}
	}

	if len(files) == 0 {
		return nil, errors.New("name the source files, as in: make mutate FILES='vclock/*.go'")
	}
	return files, nil
}

// mutate prints the survivors of the files. Survivors are no error, because some mutants are harmless.
func (o options) mutate(ctx context.Context, args []string, out io.Writer) (err error) {
	files, err := sourceFiles(args)
	if err != nil {
		return err
	}

	scratch, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()

	b := &binary{scratch: scratch, dir: cmp.Or(o.testDir, filepath.Dir(files[0])), isShort: !o.isLong}
	all, err := b.build(ctx, files)
	if err != nil {
		return err
	}
	if err := b.traceTests(ctx, o.pattern, all); err != nil {
		return err
	}

	for _, file := range files {
		if err := o.judgeFile(ctx, b, file, all, out); err != nil {
			return err
		}
	}
	return nil
}

// judgeFile tries the mutations of one file, and saves and prints the survivors.
func (o options) judgeFile(ctx context.Context, b *binary, file string, all []*mutation, out io.Writer) (err error) {
	mutations := slices.DeleteFunc(slices.Clone(all), func(m *mutation) bool { return m.file != file })
	total := len(mutations)

	list := survivorsOf(o.resultDir, file)
	if o.isAgain {
		if mutations, err = list.filter(mutations); err != nil {
			return err
		}
	}

	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(runtime.GOMAXPROCS(0))
	for _, m := range mutations {
		workers.Go(func() (err error) {
			m.status, err = b.judge(ctx, m, o.budget)
			return err
		})
	}
	if err := workers.Wait(); err != nil {
		return err
	}

	lines, err := list.save(mutations)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "%s== %s: %d mutants, %d tried, %d survived\n", strings.Join(lines, ""), file, total, len(mutations), len(lines))
	return err
}
