package bench

import (
	"net/url"
	"strconv"
	"strings"

	"cartwheel/internal/tools/bench/result"
)

// ConfigurationName returns the name of a configuration, such as "N=3 R=2 W=2".
func ConfigurationName(l result.Levels) string {
	words := []string{"N=" + strconv.Itoa(l.N)}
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
func effectiveQuorums(l result.Levels) (reads, writes int) {
	numberOr := func(level string, fallback int) int {
		if v, err := strconv.Atoi(level); err == nil {
			return v
		}
		return fallback
	}
	return max(numberOr(l.R, majority(l.N)), numberOr(l.PR, 0)), max(numberOr(l.W, majority(l.N)), numberOr(l.DW, 0), numberOr(l.PW, 0))
}

// quorumsOverlap reports whether R+W>N, so that every read quorum intersects every write quorum.
func quorumsOverlap(l result.Levels) bool {
	r, w := effectiveQuorums(l)
	return r+w > l.N
}
