package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"cartwheel/client"
)

// maxReplicas is the largest n_val of a bucket.
const maxReplicas = 64

// QuorumsError says that the configured N, R or W does not fit the cluster.
type QuorumsError struct{ error }

// Quorums holds the N, R and W of the workload quorums, as numbers of replicas.
type Quorums struct {
	N int `json:"n"`
	R int `json:"r"`
	W int `json:"w"`
}

// Overlap reports whether every read has an owner in common with every write.
func (q Quorums) Overlap() bool { return q.R+q.W > q.N }

func (q Quorums) String() string { return fmt.Sprintf("N=%d R=%d W=%d", q.N, q.R, q.W) }

// checksQuorums reports whether the run sets the quorums of its buckets, and judges them.
func (c Config) checksQuorums() bool {
	return c.N != 0 || c.R != "" || c.W != "" || slices.Contains(c.Workloads, quorumsWorkload)
}

// validateQuorums returns the errors in N, R and W that do not depend on the cluster.
func (c Config) validateQuorums() error {
	if c.N < 0 || c.N > maxReplicas {
		return fmt.Errorf("check: --n %d is not between 1 and %d", c.N, maxReplicas)
	}

	_, err := c.resolveQuorums(cmp.Or(c.N, maxReplicas))
	return err
}

// resolveQuorums returns the configured quorums for keys with n replicas.
func (c Config) resolveQuorums(n int) (Quorums, error) {
	r, readErr := resolveQuorum("--r", c.R, n)
	w, writeErr := resolveQuorum("--w", c.W, n)
	if err := errors.Join(readErr, writeErr); err != nil {
		return Quorums{}, err
	}

	if c.Wipe && w == 1 {
		return Quorums{}, errors.New("check: --wipe needs a W of at least 2, because it could destroy the only copy of a write")
	}
	return Quorums{N: n, R: r, W: w}, nil
}

// resolveQuorum converts the value of a flag into a number of replicas out of n.
func resolveQuorum(flag, value string, n int) (int, error) {
	switch value {
	case "", quorum:
		return n/2 + 1, nil
	case "one":
		return 1, nil
	case "all":
		return n, nil
	}

	count, err := strconv.Atoi(value)
	if err != nil || count < 1 || count > n {
		return 0, fmt.Errorf("check: %s %q is not one, quorum, all or a number between 1 and %d", flag, value, n)
	}
	return count, nil
}

// quorumProperties returns the properties that give a workload's bucket the configured quorums, in
// the form in which a node returns them. The result is nil if the bucket keeps its defaults.
func (c Config) quorumProperties(w *workload) map[string]any {
	if !c.checksQuorums() || w.isLinearizable() {
		return nil
	}

	properties := map[string]any{"r": quorumProperty(c.R), "w": quorumProperty(c.W)}
	if c.N != 0 {
		properties["n_val"] = float64(c.N)
	}
	return properties
}

func quorumProperty(value string) any {
	if value == "one" {
		return float64(1)
	}
	if count, err := strconv.Atoi(value); err == nil {
		return float64(count)
	}
	return cmp.Or(value, quorum)
}

// learnQuorums records in the run's Info which numbers its quorums stand for. N comes from the
// receipt of a read, because a small cluster has fewer replicas than the bucket's n_val.
func (r *Run) learnQuorums(ctx context.Context) error {
	if !r.cfg.checksQuorums() {
		return nil
	}

	key := r.loadByName(quorumsWorkload).bucket.Key("unwritten")
	err := r.retryWhileOverloaded(ctx, func() error {
		_, err := r.endpoints[0].Get(ctx, key, client.GetOptions{Quorum: readQuorum(levelWeak, propertiesTimeout)})
		return err
	})
	missing, isMissing := errors.AsType[*client.NotFoundError](err)
	switch {
	case err == nil:
		return fmt.Errorf("check: the new bucket %s already has values", key.Bucket)
	case !isMissing:
		return fmt.Errorf("check: learn the number of replicas: %w", err)
	case missing.Receipt.N == 0:
		return fmt.Errorf("check: %s sends no X-Cartwheel-Receipt header, without which quorums cannot be judged", r.endpoints[0].name)
	case missing.Receipt.N < r.cfg.N:
		return QuorumsError{fmt.Errorf("check: N=%d needs at least %d nodes, and a quorum can count only %d in this cluster; lower --n",
			r.cfg.N, r.cfg.N, missing.Receipt.N)}
	}

	quorums, err := r.cfg.resolveQuorums(missing.Receipt.N)
	if err != nil {
		return QuorumsError{err}
	}
	r.info.Quorums = &quorums
	return nil
}

// resetBuckets removes the properties of the run's buckets, which must still be empty.
func (r *Run) resetBuckets(ctx context.Context) error {
	for _, bucket := range r.Buckets() {
		if err := r.retrying.ResetProperties(ctx, bucket); err != nil {
			return fmt.Errorf("check: reset the properties of the bucket %s: %w", bucket, err)
		}
	}
	return nil
}
