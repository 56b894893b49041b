package bench

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cartwheel/internal/tools/bench/result"
)

// These words of a matrix stand for whole configurations.
const (
	// AllCells is every R and W from 1 to N.
	AllCells = "all"
	// ClassicCells is R=1 W=1, majority quorums, R=1 W=N and R=N W=1.
	ClassicCells = "classic"
	// DefaultCell sends no parameters, so the bucket's properties apply.
	DefaultCell = "default"
)

// The kinds of quorum.
const (
	Sloppy = "sloppy" // fallback nodes count
	Strict = "strict" // only the key's owners count
)

// Limits of a matrix.
const (
	// MaxN is the largest number of replicas.
	MaxN = 16
	// MaxCells is the largest number of configurations in a run. AllCells has that many with MaxN.
	MaxCells = MaxN * MaxN
)

// Matrix is a list of configurations whose quorums may still be words such as "quorum". [Matrix.Cells] turns them into
// numbers for one N. The zero value is empty.
type Matrix []spec

// spec is one entry of a matrix. If its N is zero, it applies to every N.
type spec struct {
	word string // as the user wrote it, in lower case; empty for an entry from --r and --w
	result.Levels
	setsSloppy    bool // the user chose the kind of quorum in this entry
	mayRepeat     bool // the entry was generated, so a duplicate is dropped instead of refused
	onlyIfOverlap bool // the entry is dropped unless R+W>N
}

// level is a quorum of a configuration, with the name of its request parameter.
type level struct {
	name  string
	value *string
	least int
}

func levels(l *result.Levels) [5]level {
	return [...]level{{"r", &l.R, 1}, {"w", &l.W, 1}, {"pr", &l.PR, 0}, {"pw", &l.PW, 0}, {"dw", &l.DW, 1}}
}

// checkLevel reports whether value, in lower case, is a quorum of at least least replicas.
func checkLevel(value string, least int) error {
	if n, err := strconv.Atoi(value); err == nil && n >= least && n <= MaxN || slices.Contains([]string{"one", "quorum", "all"}, value) {
		return nil
	}
	return fmt.Errorf("use a number from %d to %d, one, quorum or all", least, MaxN)
}

// ParseMatrix reads configurations that are separated by spaces, such as "r=1,w=2 R=2,W=2,pr=1,sloppy=false,n=5", or the
// words "all", "classic" and "default". Letter case and spaces after commas are ignored. It reports every mistake.
func ParseMatrix(text string) (m Matrix, err error) {
	var errs []error
	joined := strings.ReplaceAll(strings.Join(strings.Fields(strings.ToLower(text)), " "), ", ", ",")
	for word := range strings.FieldsSeq(joined) {
		s := spec{word: word, Levels: result.Levels{Sloppy: true}, mayRepeat: word == ClassicCells}
		if word != AllCells && word != ClassicCells && word != DefaultCell {
			if err := s.parse(); err != nil {
				errs = append(errs, fmt.Errorf("bench: --matrix %.60q: %w", word, err))
			}
		}
		m = append(m, s)
	}
	switch {
	case len(errs) > 0:
	case len(m) == 0:
		errs = append(errs, errors.New(`bench: --matrix is empty; name configurations such as "r=1,w=1 r=2,w=2", or "all"`))
	case len(m) > MaxCells:
		errs = append(errs, fmt.Errorf("bench: --matrix has %d configurations; the limit is %d", len(m), MaxCells))
	}
	return m, errors.Join(errs...)
}

// parse reads the fields of an entry.
func (s *spec) parse() error {
	const known = "r, w, pr, pw, dw, sloppy, n"
	seen := map[string]bool{}
	for field := range strings.SplitSeq(s.word, ",") {
		name, value, ok := strings.Cut(field, "=")
		fields := levels(&s.Levels)
		at := slices.IndexFunc(fields[:], func(l level) bool { return l.name == name })
		switch {
		case !ok:
			return fmt.Errorf("%.60q is not of the form name=value; the names are %s", field, known)
		case seen[name]:
			return fmt.Errorf("%s is given twice; separate configurations with a space", name)
		case at >= 0:
			if err := checkLevel(value, fields[at].least); err != nil {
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
			return fmt.Errorf("%.60q is not a known name; the names are %s", name, known)
		}
		seen[name] = true
	}
	return nil
}

// Combine returns every combination of the values of --r and --w. An empty list stands for a majority, the default of a bucket.
func Combine(rs, ws []string) (m Matrix, err error) {
	var errs []error
	clean := func(flag string, values []string) (list []string) {
		for _, v := range values {
			v = strings.ToLower(strings.TrimSpace(v))
			if err := checkLevel(v, 1); err != nil {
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
			m = append(m, spec{Levels: result.Levels{R: r, W: w, Sloppy: true}, mayRepeat: true})
		}
	}
	return m, errors.Join(errs...)
}

// WithQuorums returns each entry once for each of the kinds, [Sloppy] and [Strict]. An entry that chooses its own kind
// is left as it is.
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

// WithStrictCounterparts adds a strict configuration for each sloppy one with R+W>N.
func (m Matrix) WithStrictCounterparts() (out Matrix) {
	for _, s := range m {
		out = append(out, s)
		s.Sloppy, s.mayRepeat, s.onlyIfOverlap = false, true, true
		out = append(out, s)
	}
	return out
}

// Cells returns the configurations for n replicas, in order and with numbers as quorums. It returns nil if every entry
// is for another n. A quorum above n is an error, and so is a configuration that the user has named twice.
func (m Matrix) Cells(n int) (cells []result.Levels, err error) {
	var problems []string
	complain := func(format string, args ...any) {
		if text := fmt.Sprintf(format, args...); !slices.Contains(problems, text) {
			problems = append(problems, text)
		}
	}
	for _, s := range m {
		if s.N != 0 && s.N != n {
			continue
		}
		for _, l := range s.expand(n) {
			for _, f := range levels(&l) {
				if v, err := strconv.Atoi(*f.value); err == nil && v > n {
					complain("%s: %s=%d is above N=%d, the number of replicas", s.source(f.name), strings.ToUpper(f.name), v, n)
				}
			}
			switch repeated := slices.Contains(cells, l); {
			case repeated && !s.mayRepeat:
				complain("%s: the configuration %s is listed twice", s.source(""), Name(l))
			case !repeated && (overlap(l) || !s.onlyIfOverlap):
				cells = append(cells, l)
			}
		}
	}
	var errs []error
	for _, text := range problems {
		errs = append(errs, errors.New("bench: "+text))
	}
	return cells, errors.Join(errs...)
}

// source names the flag that set one of the entry's quorums.
func (s spec) source(level string) string {
	if s.word == "" {
		return "--" + level
	}
	return fmt.Sprintf("--matrix %.60q", s.word)
}

// expand returns the configurations that an entry stands for.
func (s spec) expand(n int) (cells []result.Levels) {
	s.N = n
	add := func(r, w int) {
		s.R, s.W = strconv.Itoa(r), strconv.Itoa(w)
		cells = append(cells, s.Levels)
	}
	switch s.word {
	case AllCells:
		for i := range n * n {
			add(i/n+1, i%n+1)
		}
	case ClassicCells:
		add(1, 1)
		add(majority(n), majority(n))
		add(1, n)
		add(n, 1)
	default:
		for _, f := range levels(&s.Levels) {
			if *f.value != "" {
				*f.value = strconv.Itoa(replicas(*f.value, n))
			}
		}
		cells = append(cells, s.Levels)
	}
	return cells
}

// replicas returns the number that a valid quorum stands for.
func replicas(value string, n int) int {
	switch value {
	case "one":
		return 1
	case "quorum":
		return majority(n)
	case "all":
		return n
	}
	v, _ := strconv.Atoi(value) // checkLevel has accepted it
	return v
}
