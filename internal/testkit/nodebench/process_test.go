//go:build unix

package nodebench

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/tools/bench/load"
)

// clientProcessEnv makes the test binary run jobs instead of benchmarks.
const clientProcessEnv = "CARTWHEEL_TEST_CLIENT_PROCESS"

func TestMain(m *testing.M) {
	if os.Getenv(clientProcessEnv) == "" {
		os.Exit(m.Run())
	}
	if err := serveJobs(); err != io.EOF {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

type jobResult struct {
	Latency    time.Duration // the sum for all requests
	Error      string
	Overloaded bool // whether a node caused the error by refusing a request
}

// serveJobs reads jobs from the standard input until it ends, and writes their results to the standard output.
func serveJobs() error {
	runner, in, out := newJobRunner(), json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var j job
		if err := in.Decode(&j); err != nil {
			return err
		}
		latency, err := runner.run(j)
		result := jobResult{Latency: latency}
		if err != nil {
			_, noQuorum := errors.AsType[*client.QuorumError](err)
			result.Error, result.Overloaded = err.Error(), noQuorum || errors.Is(err, load.StatusError(http.StatusServiceUnavailable))
		}
		if err := out.Encode(result); err != nil {
			return err
		}
	}
}

// clientProcess runs jobs in a separate process, so that the CPU time of the clients does not count as the servers'.
type clientProcess struct {
	jobs    *json.Encoder
	results *json.Decoder
}

func startClientProcess(b *testing.B) clientProcess {
	exe, err := os.Executable()
	if err != nil {
		b.Fatal(err)
	}
	cmd := exec.Command(exe)
	cmd.Env, cmd.Stderr = append(os.Environ(), clientProcessEnv+"=1"), os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := errors.Join(in.Close(), cmd.Wait()); err != nil {
			b.Error(err)
		}
	})
	return clientProcess{json.NewEncoder(in), json.NewDecoder(out)}
}

// requestCost is the servers' CPU time for some requests, and the sum of their latencies.
type requestCost struct{ cpu, latency time.Duration }

func (c *requestCost) add(d requestCost) { *c = requestCost{c.cpu + d.cpu, c.latency + d.latency} }

// run runs a job, all of whose requests must succeed.
func (p clientProcess) run(b *testing.B, j job) requestCost {
	b.Helper()
	before := cpuTime(b)
	if err := p.jobs.Encode(j); err != nil {
		b.Fatal(err)
	}
	var result jobResult
	if err := p.results.Decode(&result); err != nil {
		b.Fatalf("read from the client process: %v", err)
	}
	if result.Error != "" {
		failOrSkip(b, errors.New(result.Error), result.Overloaded)
	}
	return requestCost{cpuTime(b) - before, result.Latency}
}

// failOrSkip fails a benchmark after a request has failed. A run with b.N == 1 only checks that the
// benchmark works, so it is skipped instead if the machine is overloaded.
func failOrSkip(b *testing.B, err error, overloaded bool) {
	b.Helper()
	if b.N == 1 && overloaded {
		b.Skipf("this machine is too busy: %v", err)
	}
	b.Fatal(err)
}
