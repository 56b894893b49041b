package bench

import (
	"net/url"
	"strings"

	"cartwheel/internal/tools/bench/result"
)

// ConfigurationName returns the name of a configuration, such as "N=3 R=2 W=2".
func ConfigurationName(l result.Levels) string {
	words := []string{result.NameOfN(l.N, l.PerZone)}
	for _, f := range quorumParams(&l) {
		if *f.value != "" {
			words = append(words, strings.ToUpper(f.name)+"="+*f.value)
		}
	}
	if len(words) == 1 {
		words = append(words, MatrixDefault)
	}
	if !l.Sloppy {
		words = append(words, Strict)
	}
	return strings.Join(words, " ")
}

// QueryStrings returns the query strings of a configuration's reads and writes, without "?". They have exactly the
// parameters that [ConfigurationName] shows.
func QueryStrings(l result.Levels) (get, put string) {
	reads, writes := url.Values{}, url.Values{}
	for _, f := range quorumParams(&l) {
		to := writes
		if strings.HasSuffix(f.name, "r") {
			to = reads
		}
		if *f.value != "" {
			to.Set(f.name, *f.value)
		}
	}
	if !l.Sloppy {
		reads.Set("sloppy_quorum", "false")
		writes.Set("sloppy_quorum", "false")
	}
	return reads.Encode(), writes.Encode()
}

// majority returns the size of a majority quorum of n replicas.
func majority(n int) int { return n/2 + 1 }

// effectiveQuorums returns the numbers of replicas that a read and a write wait for, taking pr, pw
// and dw into account. The benchmark's buckets have the default properties: r and w are a majority,
// pr and pw are zero, and dw is at most w.
// For a zone quorum, the number holds however the ring divides the owners of a key among the zones.
func effectiveQuorums(l result.Levels, cluster result.Cluster) (reads, writes int) {
	if l.PerZone {
		r, w := perZoneQuorums(l)
		return r.total(cluster), w.total(cluster)
	}
	numberOr := func(level string, fallback int) int {
		switch level {
		case "":
			return fallback
		case result.LocalQuorum:
			return majority(cluster.FewestOwnersInZone(l.N))
		case result.EachQuorum: // The majority of each zone is at least half a replica more than half of its owners.
			return max(majority(l.N), (l.N+len(cluster.Zones)+1)/2)
		}
		return quorumSize(level, l.N)
	}
	return max(numberOr(l.R, majority(l.N)), numberOr(l.PR, 0)), max(numberOr(l.W, majority(l.N)), numberOr(l.DW, 0), numberOr(l.PW, 0))
}

// quorumsOverlap reports whether every read quorum intersects every write quorum. That is the case if R+W>N, or if
// both quorums include a majority of the same zone.
func quorumsOverlap(l result.Levels, cluster result.Cluster) bool {
	if l.PerZone {
		r, w := perZoneQuorums(l)
		return quorumsOverlapInZone(l) && (r.inEveryZone || w.inEveryZone || len(cluster.Zones) == 1)
	}
	r, w := effectiveQuorums(l, cluster)
	return r+w > l.N || quorumsOverlapInZone(l) && (l.R == result.EachQuorum || l.W == result.EachQuorum)
}

// quorumsOverlapInZone reports whether a read and a write that go to the same zone must have a replica of that zone in common.
func quorumsOverlapInZone(l result.Levels) bool {
	if l.PerZone {
		r, w := perZoneQuorums(l)
		return r.replicas+w.replicas > l.N
	}
	return result.IsZoneQuorum(l.R) && result.IsZoneQuorum(l.W)
}
