// Command testreport shortens the output of "go test -json". It shows the progress, and ends with the messages of
// the failed tests, a summary of the skipped tests, and the counts.
//
//	go test -json ./... | go run ./internal/devtools/testreport -log test-results/test.log
//
// The log has the complete output of each failed test, each skip with its reason, the attributes that tests
// have set with T.Attr, and the duration of each package.
//
// The exit status is 1 if a test or a package failed, if no test passed, or if -expected-skips is set and does
// not cover a skipped test.
package main

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"
)

const progressInterval = 30 * time.Second

func main() {
	logPath := flag.String("log", "test-results/test.log", "file for the details")
	skipsPath := flag.String("expected-skips", "", `file with one regular expression per line; a skip fails unless one matches "LOG PACKAGE TEST: REASON"`)
	flag.Parse()
	ok, err := run(os.Stdin, os.Stdout, *logPath, *skipsPath)
	if err != nil {
		fmt.Fprintln(os.Stderr, "testreport:", err)
	}
	if err != nil || !ok {
		os.Exit(1)
	}
}

// run reads events until EOF, and reports whether the tests have passed.
func run(in io.Reader, out io.Writer, logPath, skipsPath string) (ok bool, err error) {
	expected, err := readExpectedSkips(skipsPath)
	if err != nil {
		return false, err
	}
	if err := os.MkdirAll(filepath.Dir(logPath), 0o755); err != nil {
		return false, err
	}
	file, err := os.Create(logPath)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	r := &results{out: out, logPath: logPath, log: bufio.NewWriter(file), expectedSkips: expected, running: map[string]*packageRun{}}
	if err := collect(in, r); err != nil {
		return false, err
	}
	r.printSummary()
	if r.passed+len(r.failures) == 0 {
		return false, errors.New("no test has run")
	}
	return len(r.failures) == 0, nil
}

// collect adds each line of in to r, and prints the progress meanwhile.
func collect(in io.Reader, r *results) error {
	lines, scanner := make(chan string), bufio.NewScanner(in)
	scanner.Buffer(nil, 64<<20)
	var reader sync.WaitGroup
	defer reader.Wait()
	reader.Go(func() {
		defer close(lines)
		for scanner.Scan() {
			lines <- scanner.Text()
		}
	})
	start, ticks := time.Now(), time.Tick(progressInterval)
	for {
		select {
		case <-ticks:
			r.printProgress(time.Since(start))
		case line, more := <-lines:
			if !more {
				r.failUnfinished()
				return errors.Join(scanner.Err(), r.log.Flush())
			}
			r.add(line)
		}
	}
}
