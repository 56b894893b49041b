package bench

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"cartwheel/internal/tools/bench/result"
)

// These keywords of a matrix stand for predefined configurations.
const (
	// MatrixAll stands for every combination of R and W from 1 to N.
	MatrixAll = "all"
	// MatrixClassic stands for R=1 W=1, majority quorums, R=1 W=N, and R=N W=1.
	MatrixClassic = "classic"
	// MatrixZones stands for R=1 W=1, local quorums, R=local_quorum W=each_quorum, and majority quorums. If N counts
	// per zone, the last configuration has each_quorum instead.
	MatrixZones = "zones"
	// MatrixDefault sends no quorum parameters, so the bucket's properties apply.
	MatrixDefault = "default"
)

// These are the kinds of quorum.
const (
	Sloppy = "sloppy" // fallback nodes count toward the quorum
	Strict = "strict" // only the key's owners count toward the quorum
)

const (
	// MaxN is the largest supported replication factor.
	MaxN = 16
	// MaxConfigurations is the largest number of configurations in a run. MatrixAll reaches this
	// limit with N=MaxN.
	MaxConfigurations = MaxN * MaxN
)

// Matrix is a list of configurations whose quorums may still be symbolic, such as "quorum".
// [Matrix.Configurations] resolves them to numbers for one N. The zero value is empty.
type Matrix []matrixEntry

// matrixEntry is one entry of a Matrix. An entry whose N is zero applies to every N.
type matrixEntry struct {
	text string // the user's input in lower case; empty if built from --r and --w
	result.Levels
	setsSloppy    bool // the entry itself chooses sloppy or strict quorums
	mayRepeat     bool // generated entry, so a duplicate is dropped instead of rejected
	onlyIfOverlap bool // the entry is dropped unless it has R+W>N or a zone quorum
}

// quorumParam refers to one quorum field of a result.Levels. It has the name of the request
// parameter and the smallest valid number.
type quorumParam struct {
	name    string
	value   *string
	minimum int
}

// quorumParams returns the five quorum parameters of l. Their value pointers refer to the fields of
// l.
func quorumParams(l *result.Levels) [5]quorumParam {
	return [...]quorumParam{{"r", &l.R, 1}, {"w", &l.W, 1}, {"pr", &l.PR, 0}, {"pw", &l.PW, 0}, {"dw", &l.DW, 1}}
}

// numberRange matches a range such as 1-3 or 1..3.
var numberRange = regexp.MustCompile(`^\d+(-|\.\.)\d+$`)

// checkQuorum returns an error unless value is "one", "quorum", "all", or a number from minimum to
// MaxN. The parameters r and w also accept the zone quorums. The value must be in lower case.
func checkQuorum(param, value string, minimum int) error {
	if n, err := strconv.Atoi(value); err == nil && n >= minimum && n <= MaxN || slices.Contains([]string{"one", "quorum", "all"}, value) {
		return nil
	}
	if result.IsZoneQuorum(value) && (param == "r" || param == "w") {
		return nil
	}
	if numberRange.MatchString(value) {
		return errors.New("ranges are not supported; list each quorum, as in --r 1,2,3 --w 1,2,3, or use --matrix all")
	}
	return fmt.Errorf("use a number from %d to %d, one, quorum or all; r and w also accept local_quorum and each_quorum", minimum, MaxN)
}

// ParseMatrix parses a list of configurations that are separated by spaces, such as "r=1,w=2
// R=2,W=2,pr=1,sloppy=false,n=5". The list may also contain the keywords "all", "classic", "zones" and
// "default". Letter case and spaces after commas are ignored. The error reports every invalid
// entry.
func ParseMatrix(text string) (m Matrix, err error) {
	var errs []error
	joined := strings.ReplaceAll(strings.Join(strings.Fields(strings.ToLower(text)), " "), ", ", ",")
	for word := range strings.FieldsSeq(joined) {
		s := matrixEntry{text: word, Levels: result.Levels{Sloppy: true}, mayRepeat: word == MatrixClassic || word == MatrixZones}
		if word == MatrixConsistency {
			errs = append(errs, errors.New("bench: --matrix consistency cannot be combined with other configurations"))
		} else if !slices.Contains([]string{MatrixAll, MatrixClassic, MatrixZones, MatrixDefault}, word) {
			if err := s.parseFields(); err != nil {
				errs = append(errs, fmt.Errorf("bench: --matrix %.60q: %w", word, err))
			}
		}
		m = append(m, s)
	}
	switch {
	case len(errs) > 0:
	case len(m) == 0:
		errs = append(errs, errors.New(`bench: --matrix is empty; name configurations such as "r=1,w=1 r=2,w=2", or "all"`))
	case len(m) > MaxConfigurations:
		errs = append(errs, fmt.Errorf("bench: --matrix has %d configurations; the limit is %d", len(m), MaxConfigurations))
	}
	return m, errors.Join(errs...)
}

// parseFields parses the comma-separated name=value pairs of s.text into the other fields of s.
func (s *matrixEntry) parseFields() error {
	const validNames = "r, w, pr, pw, dw, sloppy, n"
	seen := map[string]bool{}
	for field := range strings.SplitSeq(s.text, ",") {
		name, value, ok := strings.Cut(field, "=")
		fields := quorumParams(&s.Levels)
		at := slices.IndexFunc(fields[:], func(l quorumParam) bool { return l.name == name })
		switch {
		case !ok:
			return fmt.Errorf("%.60q is not of the form name=value; the names are %s", field, validNames)
		case seen[name]:
			return fmt.Errorf("%s is given twice; separate configurations with a space", name)
		case at >= 0:
			if err := checkQuorum(name, value, fields[at].minimum); err != nil {
				return fmt.Errorf("%s=%.60s: %w", name, value, err)
			}
			*fields[at].value = value
		case name == "sloppy" && (value == "true" || value == "false"):
			s.Sloppy, s.setsSloppy = value == "true", true
		case name == "sloppy":
			return fmt.Errorf("sloppy=%.60s: use true or false", value)
		case name == "n":
			var err error
			if s.N, err = strconv.Atoi(value); err != nil || s.N < 1 || s.N > MaxN {
				return fmt.Errorf("n=%.60s: use a number from 1 to %d", value, MaxN)
			}
		default:
			return fmt.Errorf("%.60q is not a known name; the names are %s", name, validNames)
		}
		seen[name] = true
	}
	if s.IsZoned() && (seen["pr"] || seen["pw"] || seen["dw"]) {
		return errors.New("local_quorum and each_quorum cannot be measured with pr, pw or dw; to count only owners, use sloppy=false")
	}
	return nil
}

// Combine returns a matrix with every combination of the values of --r and --w. An empty list
// stands for a majority, which is the default of a bucket.
func Combine(rs, ws []string) (m Matrix, err error) {
	var errs []error
	clean := func(flag string, values []string) (list []string) {
		for _, v := range values {
			v = strings.ToLower(strings.TrimSpace(v))
			if err := checkQuorum(flag, v, 1); err != nil {
				errs = append(errs, fmt.Errorf("bench: --%s %.60q: %w", flag, v, err))
			} else if !slices.Contains(list, v) {
				list = append(list, v)
			}
		}
		if len(values) == 0 {
			return []string{"quorum"}
		}
		return list
	}
	rs, ws = clean("r", rs), clean("w", ws)
	for _, r := range rs {
		for _, w := range ws {
			m = append(m, matrixEntry{Levels: result.Levels{R: r, W: w, Sloppy: true}, mayRepeat: true})
		}
	}
	return m, errors.Join(errs...)
}

// WithQuorums returns a matrix that has each entry once for each of the given kinds of quorum,
// [Sloppy] and [Strict]. An entry that chooses its own kind is left unchanged.
func (m Matrix) WithQuorums(kinds []string) (Matrix, error) {
	var sloppy []bool
	for _, kind := range kinds {
		name := strings.ToLower(strings.TrimSpace(kind))
		if name != Sloppy && name != Strict {
			return nil, fmt.Errorf("bench: --quorum %.60q: use %s, %s, or both separated by a comma", kind, Sloppy, Strict)
		}
		if !slices.Contains(sloppy, name == Sloppy) {
			sloppy = append(sloppy, name == Sloppy)
		}
	}
	var out Matrix
	for _, s := range m {
		if s.setsSloppy || len(sloppy) == 0 {
			out = append(out, s)
			continue
		}
		for _, s.Sloppy = range sloppy {
			out = append(out, s)
		}
	}
	return out, nil
}

// WithStrictCounterparts returns a matrix that adds a strict variant of each sloppy configuration
// with R+W>N or with a zone quorum.
func (m Matrix) WithStrictCounterparts() (out Matrix) {
	for _, s := range m {
		out = append(out, s)
		s.Sloppy, s.mayRepeat, s.onlyIfOverlap = false, true, true
		out = append(out, s)
	}
	return out
}

// Configurations returns the configurations for the replication factor n, in the order of the
// matrix and with numbers for all but the zone quorums.
// It returns nil if every entry is for another N. A quorum above n
// is an error, and so is a configuration that the user has listed twice.
func (m Matrix) Configurations(n int) (configurations []result.Levels, err error) {
	var errs []error
	addProblem := func(format string, args ...any) {
		problem := fmt.Errorf("bench: "+format, args...)
		if !slices.ContainsFunc(errs, func(e error) bool { return e.Error() == problem.Error() }) {
			errs = append(errs, problem)
		}
	}
	for _, s := range m {
		if s.N != 0 && s.N != n {
			continue
		}
		for _, l := range s.expand(n) {
			for _, f := range quorumParams(&l) {
				if v, err := strconv.Atoi(*f.value); err == nil && v > n {
					addProblem("%s: %s=%d is above %s, the number of replicas", s.sourceFlag(f.name), strings.ToUpper(f.name), v,
						result.NameOfN(n, l.PerZone))
				}
			}
			switch repeated := slices.Contains(configurations, l); {
			case repeated && !s.mayRepeat:
				addProblem("%s: the configuration %s is listed twice", s.sourceFlag(""), ConfigurationName(l))
			case !repeated && (l.IsZoned() || quorumsOverlapInZone(l) || quorumsOverlap(l, result.Cluster{}) || !s.onlyIfOverlap):
				configurations = append(configurations, l)
			}
		}
	}
	return configurations, errors.Join(errs...)
}

// possibleWith returns the matrix without the combinations of --r and --w that need more than n
// replicas, and the names of those combinations. A combination that fits none of allN stays in the
// matrix, so that Configurations reports it.
func (m Matrix) possibleWith(n int, allN []int) (possible Matrix, skipped []string) {
	for _, s := range m {
		needed := max(quorumSize(s.R, n), quorumSize(s.W, n))
		fitsAnotherN := needed > n && needed <= slices.Max(allN)
		if s.text != "" || !fitsAnotherN {
			possible = append(possible, s)
		} else if !s.onlyIfOverlap {
			skipped = append(skipped, ConfigurationName(s.expand(n)[0]))
		}
	}
	return possible, skipped
}

// sourceFlag returns the command-line flag that set the entry's quorum parameter param, for use in
// error messages.
func (s matrixEntry) sourceFlag(param string) string {
	if s.text == "" {
		return "--" + param
	}
	return fmt.Sprintf("--matrix %.60q", s.text)
}

// expand returns the configurations that the entry stands for with the replication factor n. It
// resolves keywords, and turns "one", "quorum" and "all" into numbers.
func (s matrixEntry) expand(n int) (configurations []result.Levels) {
	s.N = n
	add := func(r, w any) {
		s.R, s.W = fmt.Sprint(r), fmt.Sprint(w)
		configurations = append(configurations, s.Levels)
	}
	switch s.text {
	case MatrixAll:
		for i := range n * n {
			add(i/n+1, i%n+1)
		}
	case MatrixClassic:
		add(1, 1)
		add(majority(n), majority(n))
		add(1, n)
		add(n, 1)
	case MatrixZones:
		add(1, 1)
		add(result.LocalQuorum, result.LocalQuorum)
		add(result.LocalQuorum, result.EachQuorum)
		if s.PerZone {
			add(result.EachQuorum, result.EachQuorum)
		} else {
			add(majority(n), majority(n))
		}
	default:
		for _, f := range quorumParams(&s.Levels) {
			if *f.value != "" && !result.IsZoneQuorum(*f.value) && (!s.PerZone || *f.value != result.AllReplicas) {
				*f.value = strconv.Itoa(quorumSize(*f.value, n))
			}
		}
		configurations = append(configurations, s.Levels)
	}
	return configurations
}

// quorumSize returns the number of replicas, out of n, that a valid quorum value such as "quorum"
// or "2" stands for.
func quorumSize(value string, n int) int {
	switch value {
	case "one":
		return 1
	case "quorum":
		return majority(n)
	case "all":
		return n
	}
	v, _ := strconv.Atoi(value) // checkQuorum has validated the value.
	return v
}
