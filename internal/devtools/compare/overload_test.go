package main

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/tools/bench/load"
)

func TestOverloadKeepsItsRateAndCountsEachOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		var calls atomic.Int64
		store := func(ctx context.Context, op, _ string, _ []byte) error {
			if op != callPut {
				t.Errorf("a load of writes has a %s", op)
			}
			turn := calls.Add(1) % 10
			switch {
			case time.Since(start) < 3*time.Second:
				return errors.New("settling")
			case turn == 0:
				return errors.New("broken")
			case turn == 1:
				return load.StatusError(http.StatusServiceUnavailable)
			case turn == 2:
				return rpctypes.ErrTooManyRequests
			case turn < 6:
				return timeutil.Sleep(ctx, time.Hour)
			}
			return timeutil.Sleep(ctx, 30*time.Millisecond)
		}

		p := plan{keys: 10, valueBytes: 1, warmUp: 3 * time.Second, trialDuration: 8 * time.Second, overload: overloadSettings{writePercent: 100}}
		got, err := p.offerLoad(t.Context(), store, 2, 50)
		got.GeneratorCPU = 0
		want := OverloadPoint{Multiple: 2, Offered: 100, Served: 40, Refused: 20, TimedOut: 30, Failed: 10, Error: "broken", P99: 30_000}
		if err != nil || got != want {
			t.Errorf("got %+v, %v", got, err)
		}
		if took := time.Since(start).Round(time.Second); took != 13*time.Second {
			t.Errorf("took %v, want 12 s of load and one deadline", took)
		}
	})
}

func TestOverloadDoesNotBlameTheStoreForTheGenerator(t *testing.T) {
	for _, c := range []struct {
		request      outcome
		cpu, offered float64
		reason       string
	}{
		{outcome{lag: 2 * maxLag}, 0, 0.5, "late"},
		{outcome{lag: 2 * maxLag, due: 1900 * time.Millisecond}, 0, 0, "late"},
		{outcome{lag: overloadDeadline}, 0, 0, "late"},
		{outcome{err: &net.OpError{Err: syscall.EMFILE}}, 0, 0, "sockets"},
		{outcome{}, 0.95, 0.5, "95%"},
	} {
		outcomes := []*outcome{&c.request}
		var point OverloadPoint
		point.summarize(outcomes, 0, 2*time.Second)
		reason := findGeneratorLimit(outcomes, 0, c.cpu)
		if point.Offered != c.offered || !strings.Contains(reason, c.reason) {
			t.Errorf("%+v: offered %v, with the reason %q", c, point.Offered, reason)
		}
	}
}

func TestOverloadClientClosesOnlyAbandonedConnections(t *testing.T) {
	const burst = 120
	var arrivals sync.WaitGroup
	var connections sync.Map
	var opened atomic.Int64
	impatient, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, isKnown := connections.Swap(r.RemoteAddr, true); !isKnown {
			opened.Add(1)
		}
		if r.Method == http.MethodGet {
			giveUp()
			<-r.Context().Done()
			return
		}
		arrivals.Done()
		arrivals.Wait()
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer server.Close()
	pool := connPool{access: load.Access{Targets: []string{server.Listener.Addr().String()}, Timeout: time.Hour}}
	defer pool.close()

	sendBurst := func() {
		arrivals.Add(burst)
		var clients sync.WaitGroup
		for range burst {
			clients.Go(func() {
				if err := pool.call(t.Context(), callPut, "k", nil); !isRefusal(err) {
					t.Errorf("got %v, want a refusal", err)
				}
			})
		}
		clients.Wait()
	}

	sendBurst()
	sendBurst()
	err := pool.call(impatient, callGet, "k", nil)
	if !errors.Is(err, context.Canceled) || opened.Load() != burst || len(pool.idle) != burst-1 {
		t.Errorf("%v, with %d opened and %d idle connections", err, opened.Load(), len(pool.idle))
	}

	sendBurst()
	if opened.Load() != burst+1 {
		t.Errorf("opened %d connections, want one more than %d", opened.Load(), burst)
	}
}

func TestOverloadReportMarksInvalidPoints(t *testing.T) {
	points := []OverloadPoint{
		{Multiple: 2, Offered: 400, Served: 160, Refused: 200, TimedOut: 30, Failed: 10, Error: "broken", P99: 2500, GeneratorCPU: 0.4},
		{Multiple: 3, Offered: 450, TimedOut: 450, GeneratorLimit: "late"},
	}
	report := OverloadReport{Series: []OverloadSeries{{System: etcdName, Nodes: 3, Capacity: 200, Points: points}, {Nodes: 5}}}

	var table bytes.Buffer
	report.writeTables(&table)
	for _, want := range []string{"|2|400|160|80%|2.5|200|30|10|40%|", "|3(invalid)|450|0|0%|-|", "broken", "late"} {
		if !strings.Contains(strings.ReplaceAll(table.String(), " ", ""), want) {
			t.Errorf("the table lacks %s:\n%s", want, &table)
		}
	}

	chart := report.chart(3)
	if len(chart.Lines) != 1 || len(chart.Lines[0].Points) != 1 {
		t.Errorf("want only the valid point of three nodes: %+v", chart)
	}
	for _, want := range []string{">etcd<", ">200%<", ">80%<", ">400<", "omits 1 of"} {
		if !strings.Contains(chart.SVG(), want) {
			t.Errorf("the chart lacks %s", want)
		}
	}
}

func TestCapacityIsTheHighestRate(t *testing.T) {
	series := OverloadSeries{Capacity: 200}
	series.add(OverloadPoint{Multiple: 1.5, Served: 300})
	series.add(OverloadPoint{Multiple: 2, Served: 250})

	if series.Capacity != 300 || series.Points[0].Multiple != 1 || series.Points[1].Multiple != 2 {
		t.Errorf("%+v", series)
	}
}

func TestChartsNameEachVersionOnce(t *testing.T) {
	cartwheel := SystemReport{Version: "cartwheel 0.13.0+6d4bd87"}
	got := listVersions([]SystemReport{cartwheel, cartwheel, {Version: "etcd Version: 3.7.4"}})
	if got != "Cartwheel 0.13.0, etcd 3.7.4" {
		t.Error(got)
	}
}

func TestOverloadUsageErrors(t *testing.T) {
	for _, args := range []string{"--failures", "--rounds 2", "--baseline x", "--writes 101", "--multiples 0", "--multiples 1,NaN"} {
		if _, err := parseFlags(strings.Fields("--overload "+args), &bytes.Buffer{}); err == nil {
			t.Errorf("%s was accepted", args)
		}
	}
}

// TestOverloadComparison runs the three systems on real servers.
func TestOverloadComparison(t *testing.T) {
	if _, err := exec.LookPath("etcd"); err != nil {
		t.Skip("etcd is not installed")
	}
	file := filepath.Join(t.TempDir(), "overload")
	dir, args := shortRunArgs(t, "--overload", "--multiples", "0.5", "--writes", "50", "--json", file, "--svg", file+".svg")

	// On a busy machine, a short trial may finish before any of its requests does.
	var table bytes.Buffer
	var code int
	for _, length := range []string{"200ms", "4s"} {
		table.Reset()
		code = run(t.Context(), append(args, "--for", length), &table, t.Output())
		if !strings.Contains(table.String(), errNoCapacity.Error()) {
			break
		}
	}

	var report Report
	text, err := os.ReadFile(file)
	if err = errors.Join(err, json.Unmarshal(text, &report)); err != nil || code != 0 || len(report.Overload.Series) != 3 {
		t.Fatalf("exit code %d, %v:\n%s", code, err, &table)
	}
	for i, s := range report.Overload.Series {
		point := s.Points[0]
		if s.Capacity <= 0 || s.CapacityAfter <= 0 || point.Offered == 0 && point.GeneratorLimit == "" {
			t.Errorf("%+v", s)
		}
		command := report.Systems[i].Commands[0]
		if strings.Contains(command, "--admission-control=false") != (s.System == noAdmissionName) {
			t.Errorf("%s ran as %s", s.System, command)
		}
	}

	cores, err := allowedCores()
	if err != nil || !slices.Equal(splitCores(cores).Servers, report.Overload.Cores.Servers) {
		t.Errorf("the process is left on the cores %v: %v", cores, err)
	}
	chart, err := os.ReadFile(file + ".svg")
	if err = errors.Join(err, xml.Unmarshal(chart, new(struct{}))); err != nil || bytes.Contains(chart, []byte("NaN")) {
		t.Errorf("%v in the chart %s", err, chart)
	}
	expectEmptyDir(t, dir)
}
