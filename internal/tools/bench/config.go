package bench

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"cartwheel/client"
	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
	"cartwheel/internal/tools/bench/workload"
	"cartwheel/internal/tools/chaos/control"
)

// Config says what a run does. A zero field means the default that stands with it.
type Config struct {
	Targets      []string      // nodes' URLs, all http://HOST:PORT or all https://HOST:PORT; client.DefaultEndpoint
	TLS          *tls.Config   // for https; the system's authorities
	Token        string        // of an admin, as the run makes buckets; none
	Workload     string        // as workload.Parse takes it; "put"
	Keys         int64         // 10,000
	Distribution string        // of the keys; the workload's own
	Value        string        // bytes, "1024" or a range "100-4096"; "1024"
	Clients      int           // connections; 64
	Rate         float64       // operations per second of the open loop; 0: closed loop
	WarmUp       time.Duration // of each cell, not measured; 0: none
	For          time.Duration // of each cell; 10 s
	Timeout      time.Duration // of one request; 10 s
	Matrix       string        // as ParseMatrix takes it; DefaultCell unless R or W is set
	R, W         []string      // as Combine takes them, instead of Matrix
	Quorums      []string      // as Matrix.WithQuorums takes them; sloppy
	AddStrict    bool          // also measure each configuration with R+W>N with strict quorums
	N            []int         // replicas of the buckets; empty: the cluster's
	// Staleness measures after each cell how old the answers of reads are, for StalenessFor (5 s).
	Staleness    bool
	StalenessFor time.Duration
	// Local says that the caller has started the cluster for this run. It sets Chaos once the cluster runs.
	Local bool
	// Chaos is the URL of the chaos control that reports the simulated delays and injects the faults During.
	Chaos  string
	During []string // of Faults
	Prefix string   // of the buckets' names; "bench"
	Seed   uint64   // of all choices; 0 is a seed like others
	// Command and Version are passed on to the result.
	Command, Version string
}

// DefaultWarmUp is a warm-up that suits a local cluster: connections, caches, the first commits.
const DefaultWarmUp = 2 * time.Second

const (
	maxTargets = 1024
	longest    = 24 * time.Hour
	// longestText is what users read of it.
	longestText = "24h"
	// leastFault is the shortest part of a cell in which a fault can be told from its begin and end.
	leastFault = 500 * time.Millisecond
)

// WithDefaults returns the configuration with its zero fields filled in.
func (c Config) WithDefaults() Config {
	if len(c.Targets) == 0 {
		c.Targets = []string{client.DefaultEndpoint}
	}
	c.Workload, c.Value = cmp.Or(c.Workload, "put"), cmp.Or(c.Value, "1024")
	if len(c.R)+len(c.W) == 0 {
		c.Matrix = cmp.Or(c.Matrix, DefaultCell)
	}
	c.Prefix = cmp.Or(c.Prefix, "bench")
	c.Keys, c.Clients, c.Timeout = cmp.Or(c.Keys, 10_000), cmp.Or(c.Clients, 64), cmp.Or(c.Timeout, 10*time.Second)
	c.For, c.StalenessFor = cmp.Or(c.For, 10*time.Second), cmp.Or(c.StalenessFor, 5*time.Second)
	return c
}

// Validate reports everything that is wrong with a configuration whose defaults are filled in, as far
// as it can be known without the cluster.
func (c Config) Validate() error {
	_, err := c.plan()
	return err
}

// ValidateFor reports whether the configurations fit a cluster of so many members whose default is n replicas.
func (c Config) ValidateFor(members, n int) error {
	p, err := c.plan()
	if err != nil {
		return err
	}
	_, err = c.series(p.matrix, "", result.Cluster{Members: members, N: n})
	return err
}

// plan is a configuration that was understood.
type plan struct {
	addresses []string // host:port of the targets, parallel to them
	workload  workload.Workload
	keys      workload.Keys
	sizes     workload.Sizes
	matrix    Matrix
}

// plan reads the configuration.
func (c Config) plan() (p plan, err error) {
	var errs []error
	complain := func(wrong bool, format string, args ...any) {
		if wrong {
			errs = append(errs, fmt.Errorf("bench: "+format, args...))
		}
	}
	note := func(err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("bench: %w", err))
		}
	}
	complain(len(c.Targets) < 1 || len(c.Targets) > maxTargets, "%d targets were given; use 1 to %d", len(c.Targets), maxTargets)
	for _, target := range c.Targets {
		address, err := hostPort(target)
		note(err)
		complain(err == nil && slices.Contains(p.addresses, address), "the target %q is listed twice", target)
		complain(secure(target) != secure(c.Targets[0]), "the targets %q and %q: either all targets must use https, or none", c.Targets[0], target)
		p.addresses = append(p.addresses, address)
	}
	p.workload, err = workload.Parse(c.Workload)
	note(err)
	distribution := c.Distribution
	if distribution == "" && err == nil {
		distribution = p.workload.Distribution()
	}
	if err == nil || c.Distribution != "" {
		p.keys, err = workload.ParseKeys(distribution, c.Keys)
		note(err)
	}
	p.sizes, err = workload.ParseSizes(c.Value)
	note(err)
	complain(c.Clients < 1 || c.Clients > 20_000, "%d clients: choose from 1 to 20000", c.Clients)
	complain(!(c.Rate >= 0 && c.Rate <= 1e7), "a rate of %v per second: choose up to 10 million, or 0 for a closed loop", c.Rate)
	complain(c.WarmUp < 0 || c.WarmUp > longest, "--warm-up %v: choose from 0 to %s", c.WarmUp, longestText)
	complain(c.For < 10*time.Millisecond || c.For > longest, "--for %v: choose from 10ms to %s for each configuration", c.For, longestText)
	complain(c.Timeout < time.Millisecond || c.Timeout > time.Hour, "--timeout %v: choose from 1ms to 1h", c.Timeout)
	complain(c.StalenessFor < 100*time.Millisecond || c.StalenessFor > longest,
		"--staleness-for %v: choose from 100ms to %s", c.StalenessFor, longestText)
	complain(c.Staleness && len(c.Targets) < 2, "stale reads cannot be measured with %d target; use at least two nodes, one to write through "+
		"and one to read through", len(c.Targets))
	complain(c.Prefix == "" || strings.ContainsFunc(c.Prefix, func(r rune) bool { return r <= ' ' || r == '/' }),
		"--bucket-prefix %q must not be empty or contain spaces or slashes", c.Prefix)
	p.matrix, err = c.matrix()
	if errs = append(errs, err); err == nil {
		errs = append(errs, c.checkN(p.matrix)...)
	}
	return p, errors.Join(append(errs, c.checkFaults()...)...)
}

// matrix returns the configurations that were asked for.
func (c Config) matrix() (m Matrix, err error) {
	switch lists := len(c.R)+len(c.W) > 0; {
	case lists && c.Matrix != "":
		err = errors.New("bench: --matrix cannot be combined with --r or --w; use one way to name the configurations")
	case lists:
		m, err = Combine(c.R, c.W)
	default:
		m, err = ParseMatrix(c.Matrix)
	}
	m, kindErr := m.WithQuorums(c.Quorums)
	if c.AddStrict {
		m = m.WithStrictCounterparts()
	}
	return m, errors.Join(err, kindErr)
}

// checkN checks the numbers of replicas that are given, and the configurations against them.
func (c Config) checkN(m Matrix) (errs []error) {
	for i, n := range c.N {
		if n < 1 || n > MaxN || slices.Contains(c.N[:i], n) {
			errs = append(errs, fmt.Errorf("bench: n=%d: use distinct numbers from 1 to %d", n, MaxN))
			continue
		}
		cells, err := m.Cells(n)
		if errs = append(errs, err); err == nil && len(cells) == 0 {
			errs = append(errs, fmt.Errorf("bench: --matrix has no configuration for N=%d", n))
		}
	}
	for _, s := range m {
		if s.N != 0 && len(c.N) > 0 && !slices.Contains(c.N, s.N) {
			errs = append(errs, fmt.Errorf("bench: --matrix %.60q is for N=%d; add %d to --n", s.word, s.N, s.N))
		}
	}
	return errs
}

// checkFaults checks the faults and their timing.
func (c Config) checkFaults() (errs []error) {
	if !c.Local && c.Chaos == "" && len(c.During) > 0 {
		errs = append(errs, fmt.Errorf("bench: --during needs a cluster with fault injection: use "+
			"--local NODES, or --chaos with the URL that %q prints", "cartwheel dev --chaos"))
	}
	if c.Chaos != "" {
		to, err := control.New(c.Chaos)
		if err != nil {
			errs = append(errs, fmt.Errorf("bench: %w", err))
		} else {
			to.Close()
		}
	}
	for _, kind := range c.During {
		if !slices.Contains(Faults(), kind) {
			errs = append(errs, fmt.Errorf("bench: unknown fault %q; the faults are %s", kind, strings.Join(Faults(), ", ")))
		}
	}
	if part := faultLength(c.For, len(c.During)); len(c.During) > 0 && part < leastFault {
		errs = append(errs, fmt.Errorf("bench: --for %v leaves %v for each fault, and the minimum is %v; choose %v or more",
			c.For, part.Round(time.Millisecond), leastFault, leastFault*time.Duration(2*len(c.During)+1)))
	}
	return errs
}

func secure(target string) bool { return strings.HasPrefix(strings.ToLower(target), "https://") }

// access returns how a load gets to a bucket at these addresses.
func (c Config) access(addresses []string, bucket string) load.Access {
	a := load.Access{Targets: addresses, Bucket: bucket, Timeout: c.Timeout, Token: c.Token}
	if slices.ContainsFunc(c.Targets, secure) {
		a.TLS = cmp.Or(c.TLS, &tls.Config{})
	}
	return a
}

// clientOf returns a client that asks one node once. The caller closes it.
func (c Config) clientOf(url string) (*client.Client, error) {
	return client.New(client.Config{Endpoints: []string{url}, TLS: c.TLS, Token: c.Token, Retries: -1, Timeout: answerWithin})
}

// hostPort returns where the requests of a load go.
func hostPort(target string) (string, error) {
	full := target
	if !strings.Contains(target, "://") {
		full = "http://" + target
	}
	u, err := url.Parse(full)
	ports := map[string]string{"http": "80", "https": "443"}
	if err != nil || ports[u.Scheme] == "" || u.Hostname() == "" || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" ||
		u.User != nil || u.Fragment != "" {
		return "", fmt.Errorf("the target %q: use http://HOST:PORT or https://HOST:PORT", target)
	}
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), ports[u.Scheme])), nil
}
