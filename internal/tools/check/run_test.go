package check

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/testkit/longtest"
)

// runSimulated runs the checker against a simulated store. Call it inside a synctest bubble.
func runSimulated(t *testing.T, s *simStore, cfg Config) (*Report, string) {
	t.Helper()
	r, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	r.endpoints, r.clients = nil, nil
	for i := range simReplicas {
		r.endpoints = append(r.endpoints, &endpoint{store: simEndpoint{s, i}, name: "sim" + string(rune('1'+i))})
	}
	report, path, err := r.recordAndVerify(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return report, path
}

func simConfig(t *testing.T, seed uint64) Config {
	return Config{
		For: 2 * time.Second, Settle: 2 * time.Second, Clients: 8, Seed: seed, Weak: true,
		History: filepath.Join(t.TempDir(), "h.ndjson"),
	}
}

// A correct store causes no violations, even if many requests fail.
func TestCorrectStoreHasNoViolations(t *testing.T) {
	longtest.Heavy(t)
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			s := newSimStore(seed)
			s.failureRate = float64(seed%4) * .05
			report, _ := runSimulated(t, s, simConfig(t, seed))
			for _, v := range report.Violations {
				t.Errorf("seed %d: %s", seed, v)
			}
			for _, w := range report.Workloads {
				if w.Acknowledged == 0 || w.Keys == 0 || w.LastWriteWins != (w.Lost > 0) || (w.Sum > 0) != (w.Name == "counter") {
					t.Errorf("seed %d: %+v", seed, w)
				}
				if s.failureRate > 0 != (w.Unknown > 0) {
					t.Errorf("seed %d: failure rate %v, unknown %d", seed, s.failureRate, w.Unknown)
				}
			}
		})
	}
}

// A correct cluster may apply a retry again once the key has forgotten its id, which would look like a violation.
// Every key with a retried write must therefore remember all of its writes.
func TestKeysRememberTheRetriedWrites(t *testing.T) {
	const documentedLimit = 64 // see docs/reference/errors-and-limits.md
	if rememberedWrites > documentedLimit {
		t.Errorf("a key remembers fewer than %d writes", rememberedWrites)
	}
	synctest.Test(t, func(t *testing.T) {
		s, cfg := newSimStore(1), simConfig(t, 1)
		s.failureRate, cfg.Keys, cfg.For = .1, 2, 8*time.Second
		_, path := runSimulated(t, s, cfg)
		writes, isRetried := map[keyName]int{}, map[keyName]bool{}
		for op, err := range ReadHistory(path) {
			if err != nil {
				t.Fatal(err)
			}
			if key := (keyName{op.Workload, op.Key}); op.Type == typeWrite {
				writes[key]++
				isRetried[key] = isRetried[key] || op.Attempts > 1
			}
		}
		retried, forgetful := 0, 0
		for key, n := range writes {
			if isRetried[key] {
				retried++
			}
			if n > documentedLimit {
				if forgetful++; isRetried[key] {
					t.Errorf("the key %v has a retried write, but forgets some of its %d writes", key, n)
				}
			}
		}
		if retried < 2 || forgetful == 0 {
			t.Errorf("%d keys have a retried write and %d keys forget writes, so the test proves little", retried, forgetful)
		}
	})
}

// These workloads find a retry that the store applies twice, even if all of their writes go to one busy key
// at a time.
func TestDuplicatesAreFoundOnBusyKeys(t *testing.T) {
	longtest.Heavy(t)
	const seeds = 12 // upper limit; the loop stops at the first duplicate

	for _, name := range []string{"sets", "register", "counter"} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(seeds) {
				cfg := simConfig(t, seed)
				cfg.Workloads = []string{name}
				cfg.Keys = 1
				if findsPlantedDuplicate(t, cfg) {
					return
				}
			}
			t.Errorf("none of %d runs found the duplicate", seeds)
		})
	}
}

// Most short runs of the default workloads find a retry that the store applies twice. The scheduler affects the result
// of a seed, so the test leaves a margin.
func TestMostRunsFindDuplicates(t *testing.T) {
	longtest.SkipUnlessEnabled(t, "TestDuplicatesAreFoundOnBusyKeys")
	const seeds = 100
	const wanted = 85

	found := 0
	for seed := range uint64(seeds) {
		if findsPlantedDuplicate(t, simConfig(t, seed)) {
			found++
		}
	}

	t.Attr("duplicates_found", fmt.Sprintf("%d of %d runs", found, seeds))
	if found < wanted {
		t.Errorf("%d of %d runs found the duplicate, want at least %d", found, seeds, wanted)
	}
}

// findsPlantedDuplicate runs the checker against a store that applies some retries twice. It reports whether the
// checker has found that a retried write was resurrected.
func findsPlantedDuplicate(t *testing.T, cfg Config) (found bool) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := newSimStore(cfg.Seed)
		s.bug = "stores a retry twice"
		s.failureRate = .15

		report, _ := runSimulated(t, s, cfg)
		found = slices.ContainsFunc(report.Violations, func(v Violation) bool {
			return v.Kind == "resurrected" && strings.Contains(v.Text, "sent 2 times")
		})
	})
	return found
}

// Writes whose hints are still pending after the load phase are not lost. The final reads wait for
// them, but no longer than Config.Settle.
func TestFinalReadsWaitForHints(t *testing.T) {
	for settle, clean := range map[time.Duration]bool{2 * time.Second: true, 500 * time.Millisecond: false} {
		synctest.Test(t, func(t *testing.T) {
			s := newSimStore(1)
			s.bug = "delivers hints late"
			cfg := simConfig(t, 1)
			cfg.Settle = settle
			start := time.Now()
			report, _ := runSimulated(t, s, cfg)
			if report.Clean != clean || s.bugTriggered == 0 {
				t.Errorf("settling for %v: clean %t, %d planted, %v", settle, report.Clean, s.bugTriggered, report.Kinds)
			}
			if took := time.Since(start); took > cfg.For+settle+time.Second {
				t.Errorf("settling for %v: it took %v", settle, took)
			}
		})
	}
}

// expectedViolation is a kind of violation and a substring of its text.
type expectedViolation struct{ kind, text string }

// Each planted bug is reported with the expected kinds of violations.
func TestPlantedFaultsAreFound(t *testing.T) {
	longtest.Heavy(t)
	// Only about one run in four finds the skipped repair, so fewer seeds could all miss it by chance.
	const seeds = 40 // upper limit; the loop stops once all violations are found
	for plant, want := range map[string][]expectedViolation{
		"loses a write": {{"lost", "acknowledged with status 204 by sim"}, {"stale", "is missing"}},
		"forgets a key": {
			{"lost", "value(s)"}, {"stale", "not found"}, {"vanished", "was returned by the read"}, {"session", "which the same client"},
		},
		"reports not found too early":           {{"stale", "not found"}},
		"serves a quorum read from one replica": {{"stale", "strict read"}, {"stale", "owners read"}, {"session", "in its operation"}},
		"skips the repair before responding":    {{"session", "never acknowledged"}},
		"uses a dot twice":                      {{"tag", "two writes were given the same version"}, {"lost", "client"}},
		"sends a clock without its siblings":    {{"lost", "client"}},
		"resurrects a value":                    {{"resurrected", "had already been read and then replaced by"}},
		"stores a retry twice":                  {{"resurrected", "sent 2 times"}},
		"alters a value":                        {{"altered", "different content"}},
		"returns an unwritten value":            {{"unwritten", "no client wrote"}},
		"stores a rejected write":               {{"refused", "rejected with status 400"}},
		"endpoints disagree":                    {{"diverged", "different values"}},
		"fails the final reads":                 {{"unverified", "2/3"}},
	} {
		t.Run(plant, func(t *testing.T) {
			for seed := uint64(0); seed < seeds && len(want) > 0; seed++ {
				synctest.Test(t, func(t *testing.T) {
					s := newSimStore(seed)
					s.bug, s.failureRate = plant, .15
					report, path := runSimulated(t, s, simConfig(t, seed))
					t.Logf("seed %d: %d planted: %v", seed, s.bugTriggered, report.Kinds)
					if report.Clean != (report.Count == 0) || path == "" {
						t.Errorf("seed %d: clean %t with %d violations, history %q", seed, report.Clean, report.Count, path)
					}
					want = slices.DeleteFunc(want, func(f expectedViolation) bool {
						return slices.ContainsFunc(report.Violations, func(v Violation) bool {
							return v.Kind == f.kind && strings.Contains(v.Text, f.text)
						})
					})
				})
			}
			if len(want) > 0 {
				t.Errorf("no run found %q", want)
			}
		})
	}
}

// Verifying a saved history gives the same report, and an incomplete history is rejected.
func TestVerifySavedHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimStore(1)
		s.bug, s.failureRate = "loses a write", .05
		cfg := simConfig(t, 1)
		report, path := runSimulated(t, s, cfg)
		if path != cfg.History {
			t.Errorf("the history is in %q, want %q", path, cfg.History)
		}
		again, err := Verify(ReadHistory(path))
		if err != nil || !reflect.DeepEqual(again.Violations, report.Violations) || again.Count != report.Count || report.Count == 0 {
			t.Errorf("again: %v, %+v", err, again)
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		lines := strings.SplitAfter(string(text), "\n")
		for what, text := range map[string]string{
			"truncated after a line":  strings.Join(lines[:len(lines)/2], ""),
			"truncated within a line": string(text[:len(text)/2]),
			"empty":                   "",
			"other":                   "hello\n",
			"out of order":            lines[0] + lines[3] + lines[3] + lines[len(lines)-2],
			"without its end":         strings.Join(lines[:len(lines)-2], ""),
		} {
			if r, err := Verify(decodeHistory(strings.NewReader(text))); err == nil {
				t.Errorf("%s: got a report instead of an error: %+v", what, r)
			}
		}
	})
}

// A temporary history file is removed after a clean run, and kept after a violation.
func TestTemporaryHistory(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	for _, plant := range []string{"", "loses a write"} {
		synctest.Test(t, func(t *testing.T) {
			s := newSimStore(5)
			s.bug = plant
			cfg := simConfig(t, 5)
			cfg.History = ""
			report, path := runSimulated(t, s, cfg)
			left, err := filepath.Glob(filepath.Join(os.TempDir(), "cartwheel-check-*"))
			if err != nil {
				t.Fatal(err)
			}
			if report.Clean != (plant == "") || report.Clean != (path == "") || report.Clean != (len(left) == 0) {
				t.Errorf("%q: clean %t, path %q, left %v", plant, report.Clean, path, left)
			}
		})
	}
}
