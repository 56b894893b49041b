package bench

import (
	"net/url"
	"strconv"
	"strings"

	"cartwheel/internal/tools/bench/result"
)

// Name returns the name of a configuration, such as "N=3 R=2 W=2".
func Name(l result.Levels) string {
	words := []string{"N=" + strconv.Itoa(l.N)}
	for _, f := range levels(&l) {
		if *f.value != "" {
			words = append(words, strings.ToUpper(f.name)+"="+*f.value)
		}
	}
	if len(words) == 1 {
		words = append(words, DefaultCell)
	}
	if !l.Sloppy {
		words = append(words, Strict)
	}
	return strings.Join(words, " ")
}

// Queries returns the query strings of a configuration's reads and writes, without "?". They have exactly the
// parameters that [Name] shows.
func Queries(l result.Levels) (get, put string) {
	reads, writes := url.Values{}, url.Values{}
	for _, f := range levels(&l) {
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

func majority(n int) int { return n/2 + 1 }

// effective returns the numbers of replicas that a read and a write wait for. The benchmark's buckets have the default
// properties: r and w are a majority, pr and pw are zero, and dw is at most w.
func effective(l result.Levels) (reads, writes int) {
	of := func(level string, unset int) int {
		if v, err := strconv.Atoi(level); err == nil {
			return v
		}
		return unset
	}
	return max(of(l.R, majority(l.N)), of(l.PR, 0)), max(of(l.W, majority(l.N)), of(l.DW, 0), of(l.PW, 0))
}

// overlap reports whether R+W>N.
func overlap(l result.Levels) bool {
	r, w := effective(l)
	return r+w > l.N
}
