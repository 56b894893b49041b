package bench

import (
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

// statusTimeout limits a request for a node's status, properties or metrics. A member that is not a
// target of the load may be unreachable from this machine.
const statusTimeout = 5 * time.Second

// fetchStatus returns the cluster status as n sees it.
func (c Config) fetchStatus(ctx context.Context, n node) (*client.Cluster, error) {
	api, closeClient, err := c.newNodeClient(n)
	if err != nil {
		return nil, err
	}
	defer closeClient()
	return api.Cluster(ctx)
}

// survey is the description of the cluster that its nodes gave before the run.
type survey struct {
	cluster     result.Cluster
	monitored   []node            // all reachable members: first the targets, then the others
	unmonitored []string          // the names of the other members that are up
	targetNames []string          // the member behind each target
	zones       map[string]string // the zone of each member, by name
}

// fetchStatuses reads the cluster status from several nodes concurrently. Both results are indexed
// like nodes.
func (c Config) fetchStatuses(ctx context.Context, nodes []node) (views []*client.Cluster, errs []error) {
	views, errs = make([]*client.Cluster, len(nodes)), make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() { views[i], errs[i] = c.fetchStatus(ctx, n) })
	}
	wg.Wait()
	return views, errs
}

// startupTimeout limits the wait for a newly started local cluster to become healthy.
const startupTimeout = 10 * time.Second

// surveyAfterStartup surveys the cluster. If the cluster is local and reports a problem, the survey
// is repeated for up to startupTimeout, because new nodes become ready shortly before gossip has
// introduced them to each other.
func (c Config) surveyAfterStartup(ctx context.Context) (*survey, error) {
	for deadline := time.Now().Add(startupTimeout); ; {
		s, err := c.surveyCluster(ctx)
		if err != nil || !c.Local || s.cluster.Problem == "" || time.Now().After(deadline) {
			return s, err
		}
		if err := timeutil.Sleep(ctx, pollInterval); err != nil {
			return nil, err
		}
	}
}

// surveyCluster reads the status of every target. It fails unless some targets respond, and all of
// those are ready and belong to the same cluster.
// It then tries to reach the other members at their advertised HTTP addresses,
// so that their resource usage can be measured too.
func (c Config) surveyCluster(ctx context.Context) (*survey, error) {
	targets, nodes := c.Targets, c.targetNodes()
	views, errs := c.fetchStatuses(ctx, nodes)
	firstUp := max(slices.Index(errs, nil), 0)
	first := views[firstUp]
	var unreachable []string
	for i, v := range views {
		if !c.Local && isDown(errs[i]) {
			unreachable = append(unreachable, targets[i])
		}

		switch {
		case errs[i] != nil:
			errs[i] = fmt.Errorf("bench: read the cluster status from %s: %w", targets[i], errs[i])
		case !v.Ready:
			errs[i] = fmt.Errorf("bench: %s is not ready yet (%s); wait for it, or leave it out of the targets", targets[i], v.NotReady)
		case first != nil && v.ID != first.ID:
			errs[i] = fmt.Errorf("bench: %s and %s belong to different clusters", targets[firstUp], targets[i])
		}
	}
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	if len(errs) > len(unreachable) || len(unreachable) == len(targets) {
		return nil, errors.Join(errs...)
	}
	s := &survey{cluster: result.Cluster{Members: len(first.Members), N: first.N, Partitions: first.Partitions, Zones: zoneSizes(first)}}
	s.cluster.PerZone = first.PerZone
	s.cluster.Unreachable = unreachable
	s.zones = map[string]string{}
	for _, m := range first.Members {
		s.zones[m.Name] = m.Zone
		if !m.Alive {
			s.cluster.Down = append(s.cluster.Down, m.Name)
		}
	}
	for i, v := range views {
		if slices.Contains(unreachable, targets[i]) {
			continue
		}
		s.targetNames = append(s.targetNames, v.Node)
		s.addNode(nodes[i], v)
		s.cluster.Problem = cmp.Or(s.cluster.Problem, clusterProblem(v))
	}
	slices.Sort(s.cluster.Down)
	s.cluster.Nodes = s.describeNodes()
	others := slices.DeleteFunc(c.advertisedNodes(ctx, first), func(n node) bool { return s.hasNode(n.Name) })
	views, _ = c.fetchStatuses(ctx, others)
	for i, v := range views {
		// From this machine, an advertised address may lead to a different server, so check the
		// identity of the node that responded.
		if v != nil && v.Node == others[i].Name && v.ID == first.ID {
			s.addNode(others[i], v)
		}
	}
	for _, m := range first.Members {
		if m.Alive && !s.hasNode(m.Name) {
			s.unmonitored = append(s.unmonitored, m.Name)
		}
	}
	s.cluster.Durability = durabilityModes(s.describeNodes(), s.cluster.Members)
	return s, nil
}

// isDown reports whether a request failed because nothing responded. A rejected certificate or a
// server that is no node shows a mistake in the flags instead.
func isDown(err error) bool {
	isUnanswered := errors.Is(err, client.ErrUnreachable) || errors.Is(err, context.DeadlineExceeded)
	return isUnanswered && !client.Denied(err) && !errors.Is(err, client.ErrNotNode)
}

// avoidDownNodes removes the targets that did not respond to the survey from the run.
func (r *Run) avoidDownNodes(cluster result.Cluster) {
	var targets, addresses []string
	for i, target := range r.cfg.Targets {
		if !slices.Contains(cluster.Unreachable, target) {
			targets = append(targets, target)
			addresses = append(addresses, r.plan.addresses[i])
		}
	}

	r.lacksNodes = len(cluster.Down)+len(cluster.Unreachable) > 0
	r.withLock(func() { // Progress reads the configuration and the plan.
		r.cfg.Targets = targets
		r.plan.addresses = addresses
		r.cfg.Staleness = r.cfg.Staleness && len(targets) > 1
	})
}

// clusterProblem returns the reason why a node considers its cluster degraded, or "" if the node
// sees no problem.
func clusterProblem(v *client.Cluster) string {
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

// addNode adds the node with the status v to the monitored nodes, unless it is already among them.
func (s *survey) addNode(n node, v *client.Cluster) {
	if s.hasNode(v.Node) {
		return
	}
	n.Node = result.Node{Name: v.Node, URL: n.URL, Version: v.Version, Durability: v.Durability, Cores: v.Cores, Zone: s.zones[v.Node]}
	s.monitored = append(s.monitored, n)
}

// describeNodes returns the monitored nodes for the results.
func (s *survey) describeNodes() (nodes []result.Node) {
	for _, n := range s.monitored {
		nodes = append(nodes, n.Node)
	}
	return nodes
}

func (s *survey) hasNode(name string) bool {
	return slices.ContainsFunc(s.monitored, func(n node) bool { return n.Name == name })
}

// durabilityModes returns the distinct durability settings of the nodes, sorted and separated by
// commas. The list includes "unknown" if some member did not report its setting or was unreachable.
// It is empty if no member reported a setting.
func durabilityModes(nodes []result.Node, members int) string {
	var modes []string
	incomplete := len(nodes) < members
	for _, n := range nodes {
		if n.Durability == "" {
			incomplete = true
			continue
		}
		modes = append(modes, n.Durability)
	}
	if incomplete && len(modes) > 0 {
		modes = append(modes, "unknown")
	}
	slices.Sort(modes)
	return strings.Join(slices.Compact(modes), ",")
}

// Machine returns the CPU and memory of this machine. The CPU model and the memory are known only
// on systems with /proc.
func Machine() result.Machine {
	return result.Machine{
		CPU:   procField("/proc/cpuinfo", "model name"),
		Cores: runtime.NumCPU(), Procs: runtime.GOMAXPROCS(0),
		MemoryBytes: parseKilobytes(procField("/proc/meminfo", "MemTotal")),
	}
}

// procField returns the value of the first line "name: value" in a file such as /proc/meminfo. It
// returns "" if the file or the line does not exist.
func procField(path, name string) string {
	text, _ := os.ReadFile(path) // The file exists only on Linux.
	for line := range strings.Lines(string(text)) {
		if key, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// parseKilobytes converts text such as "16384 kB" to bytes. It returns 0 for any other text.
func parseKilobytes(text string) (n int64) {
	_, _ = fmt.Sscanf(text, "%d kB", &n)
	return max(n, 0) << 10
}
