package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// RequestCount holds the requests that a healthy Cartwheel cluster received during its row.
type RequestCount struct {
	System       string `json:"system"`
	Languages    string `json:"languages"`
	Nodes        int    `json:"nodes"`
	Needed       int    `json:"needed"` // the requests of the operations, without second attempts and probes
	FromClients  int    `json:"from_clients"`
	BetweenNodes int    `json:"between_nodes"`
}

// requestTotals holds the sums of two metrics over all nodes.
type requestTotals struct{ fromClients, betweenNodes int }

func scrapeRequestTotals(ctx context.Context, web []string) (sum requestTotals, err error) {
	for _, address := range web {
		text, err := fetchMetrics(ctx, address)
		if err == nil {
			err = sum.addMetrics(text)
		}
		if err != nil {
			return sum, fmt.Errorf("read the metrics of %s: %w", address, err)
		}
	}
	if sum.fromClients == 0 || sum.betweenNodes == 0 {
		return sum, errors.New("the nodes' metrics count no requests")
	}
	return sum, nil
}

func fetchMetrics(ctx context.Context, address string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/metrics", nil)
	if err != nil {
		return "", err
	}
	response, err := (&http.Client{Timeout: requestTimeout}).Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return "", errors.New(response.Status)
	}
	text, err := io.ReadAll(response.Body)
	return string(text), err
}

// addMetrics adds the counters of one node.
func (t *requestTotals) addMetrics(text string) error {
	totals := map[string]*int{"cartwheel_requests_total": &t.fromClients, "cartwheel_peer_calls_total": &t.betweenNodes}
	for line := range strings.SplitSeq(text, "\n") {
		series, number, _ := strings.Cut(line, " ")
		name, _, _ := strings.Cut(series, "{")
		if total := totals[name]; total != nil {
			value, err := strconv.ParseFloat(number, 64)
			if err != nil {
				return err
			}
			*total += int(value)
		}
	}
	return nil
}

func countRequests(t failureTrial, outcomes []*outcome, before, after requestTotals) RequestCount {
	scrapes := t.nodes // Each node has also counted the request that returned its part of before.
	count := RequestCount{t.system.name, t.language, t.nodes, len(outcomes),
		after.fromClients - before.fromClients - scrapes, after.betweenNodes - before.betweenNodes}
	for _, o := range outcomes {
		if o.op == callCAS {
			count.Needed++
		}
	}
	return count
}

func writeRequestTable(w *bytes.Buffer, counts []RequestCount) {
	extra := func(value, base int) string { return fmt.Sprintf("%+.1f%%", 100*(float64(value)/float64(base)-1)) }
	perThousand := func(c RequestCount) int { return 1000 * c.BetweenNodes / max(c.Needed, 1) }
	grid := [][]string{{"system", "clients", "nodes", "needed", "from clients", "extra", "between nodes, per 1000 needed", "relative to earlier"}}
	for _, c := range counts {
		change := "-"
		for _, base := range counts {
			if base.System == earlierSystem && c.System != earlierSystem && base.Nodes == c.Nodes && base.Languages == c.Languages {
				change = extra(perThousand(c), perThousand(base))
			}
		}
		grid = append(grid, []string{c.System, c.Languages, fmt.Sprint(c.Nodes), fmt.Sprint(c.Needed), fmt.Sprint(c.FromClients),
			extra(c.FromClients, c.Needed), fmt.Sprint(perThousand(c)), change})
	}
	w.WriteString("\n### Requests to a healthy cluster\n\n")
	writeAlignedTable(w, grid)
}
