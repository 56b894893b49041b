package bench

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/tools/bench/result"
)

// answerWithin bounds a question to a node; one that is not asked for the load may be unreachable.
const answerWithin = 5 * time.Second

func (c Config) ask(ctx context.Context, url string) (*client.Cluster, error) {
	node, err := c.clientOf(url)
	if err != nil {
		return nil, err
	}
	defer node.Close()
	return node.Cluster(ctx)
}

// survey is what the nodes said before a run.
type survey struct {
	cluster result.Cluster
	watched []result.Node // every member that answers: those of the cluster's Nodes, then others
}

// askAll asks several nodes at once.
func (c Config) askAll(ctx context.Context, urls []string) (views []*client.Cluster, errs []error) {
	views, errs = make([]*client.Cluster, len(urls)), make([]error, len(urls))
	var wg sync.WaitGroup
	for i, url := range urls {
		wg.Go(func() { views[i], errs[i] = c.ask(ctx, url) })
	}
	wg.Wait()
	return views, errs
}

// settleWithin limits the wait for a cluster that was just started.
const settleWithin = 10 * time.Second

// surveyOnceSettled surveys the cluster. The nodes of a local cluster are ready shortly before gossip has introduced them
// to each other, so a problem that they report counts only if it lasts.
func (c Config) surveyOnceSettled(ctx context.Context) (*survey, error) {
	for limit := time.Now().Add(settleWithin); ; {
		s, err := c.surveyCluster(ctx)
		if err != nil || !c.Local || s.cluster.Problem == "" || time.Now().After(limit) {
			return s, err
		}
		if err := timeutil.Sleep(ctx, preparePause); err != nil {
			return nil, err
		}
	}
}

// surveyCluster asks every target, which must serve, and then the other members at the addresses that they
// give to clients.
func (c Config) surveyCluster(ctx context.Context) (*survey, error) {
	targets := c.Targets
	views, errs := c.askAll(ctx, targets)
	first := views[0]
	for i, v := range views {
		switch {
		case errs[i] != nil:
			errs[i] = fmt.Errorf("bench: read the cluster status from %s: %w", targets[i], errs[i])
		case !v.Ready:
			errs[i] = fmt.Errorf("bench: %s is not ready yet (%s); wait for it, or leave it out of the targets", targets[i], v.NotReady)
		case first != nil && v.ID != first.ID:
			errs[i] = fmt.Errorf("bench: %s and %s belong to different clusters", targets[0], targets[i])
		}
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	s := &survey{cluster: result.Cluster{Members: len(first.Members), N: first.N, Partitions: first.Partitions}}
	for i, v := range views {
		s.add(targets[i], v)
		s.cluster.Problem = cmp.Or(s.cluster.Problem, problem(v))
	}
	s.cluster.Nodes = slices.Clone(s.watched)
	var urls, names []string // of the members that no request goes to
	for _, m := range first.Members {
		if !s.has(m.Name) && m.HTTP != "" {
			urls, names = append(urls, c.access(nil, "").URL(m.HTTP)), append(names, m.Name)
		}
	}
	others, _ := c.askAll(ctx, urls)
	for i, v := range others {
		// Addresses may mean something else from here, so only one that proves to be that member counts.
		if v != nil && v.Node == names[i] && v.ID == first.ID {
			s.add(urls[i], v)
		}
	}
	s.cluster.Durability = durability(s.watched, s.cluster.Members)
	return s, nil
}

// problem returns why a node considers its cluster degraded, or "".
func problem(v *client.Cluster) string {
	if v.Verdict != nil && v.Verdict.State == "trouble" {
		return v.Verdict.Text
	}
	for _, m := range v.Members {
		if !m.Alive {
			return m.Name + " is down"
		}
	}
	return ""
}

// add notes a node, once.
func (s *survey) add(url string, v *client.Cluster) {
	if s.has(v.Node) {
		return
	}
	n := result.Node{Name: v.Node, URL: url, Version: v.Version, Durability: v.Durability, Cores: v.Cores}
	for _, m := range v.Members {
		if m.Name == v.Node {
			n.Zone = m.Zone
		}
	}
	s.watched = append(s.watched, n)
}

func (s *survey) has(name string) bool {
	return slices.ContainsFunc(s.watched, func(n result.Node) bool { return n.Name == name })
}

// durability returns the different values of the nodes, "unknown" standing for members that do not
// say or could not be asked; empty if none says.
func durability(nodes []result.Node, members int) string {
	var words []string
	silent := len(nodes) < members
	for _, n := range nodes {
		if n.Durability == "" {
			silent = true
			continue
		}
		words = append(words, n.Durability)
	}
	if silent && len(words) > 0 {
		words = append(words, "unknown")
	}
	slices.Sort(words)
	return strings.Join(slices.Compact(words), ",")
}

// Machine returns what is known of this machine.
func Machine() result.Machine {
	return result.Machine{
		CPU:   procField("/proc/cpuinfo", "model name"),
		Cores: runtime.NumCPU(), Procs: runtime.GOMAXPROCS(0),
		MemoryBytes: kilobytes(procField("/proc/meminfo", "MemTotal")),
	}
}

// procField returns the first "name: value" of a file; empty where there is none.
func procField(path, name string) string {
	f, err := os.Open(path)
	if err != nil {
		return "" // another system
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		if key, value, ok := strings.Cut(lines.Text(), ":"); ok && strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// kilobytes reads "16384 kB"; 0 if it is something else.
func kilobytes(text string) (n int64) {
	_, _ = fmt.Sscanf(text, "%d kB", &n)
	return max(n, 0) << 10
}
