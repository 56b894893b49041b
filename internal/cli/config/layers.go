package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"cartwheel/internal/tools/chaos"
)

// Prefix is before every setting's name as an environment variable.
const Prefix = "CARTWHEEL_"

// Variables with the prefix that the commands read. They are no settings of a node.
const (
	EndpointVariable  = Prefix + "ENDPOINT"
	ChaosVariable     = Prefix + "CHAOS"
	CAVariable        = Prefix + "CA"
	TokenVariable     = Prefix + "TOKEN"
	TokenFileVariable = Prefix + "TOKEN_FILE"
	CertVariable      = Prefix + "CERT"
	CertKeyVariable   = Prefix + "CERT_KEY"
)

// ofCommands are the variables that a node passes over in silence.
var ofCommands = []string{
	EndpointVariable, ChaosVariable, chaos.Variable, CAVariable, TokenVariable, TokenFileVariable, CertVariable, CertKeyVariable,
}

// setting is what the environment or the file gives to a flag.
type setting struct {
	text   string
	origin string // for the operator
	line   int    // in the file
}

// layer is what one place says, by flag.
type layer map[string]setting

// origins says for each setting that no flag gave which variable or line did.
type origins map[string]string

// readLayers fills the flags that the command line did not give, from the environment and then from the file. idle names
// what was given and has no effect.
func readLayers(f *pflag.FlagSet, environment []string) (from origins, idle []string, err error) {
	inEnvironment, idle, err := readEnvironment(environment)
	if err != nil {
		return nil, nil, err
	}
	from = origins{}
	if err := inEnvironment.fill(f, from); err != nil {
		return nil, nil, err
	}
	path := values{f}.String("config")
	if path == "" {
		return from, idle, nil
	}
	if err := CheckPath("config", path); err != nil {
		return nil, nil, from.name(err)
	}
	data, err := ReadFile(path)
	if err != nil {
		return nil, nil, err
	}
	inFile, more, err := parseFile(path, data)
	return from, append(idle, more...), errors.Join(err, inFile.fill(f, from))
}

// fill sets the flags that nothing stronger has set.
func (l layer) fill(f *pflag.FlagSet, from origins) error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(l)) {
		if f.Changed(name) {
			continue
		}
		s := l[name]
		from[name] = s.origin
		if f.Set(name, s.text) == nil {
			continue
		}
		flag := f.Lookup(name)
		if _, list := flag.Value.(pflag.SliceValue); !list {
			_ = flag.Value.Set(flag.DefValue) // it has become zero, which is a mistake of its own
		}
		errs = append(errs, fmt.Errorf("%s: %s %q: %s", s.origin, name, s.text, wantedBy(flag)))
	}
	return errors.Join(errs...)
}

// wantedBy says what to write for a flag.
func wantedBy(flag *pflag.Flag) string {
	switch flag.Value.Type() {
	case "int":
		return "use an integer"
	case "bool":
		return "use true or false"
	case "stringSlice":
		return "use a comma-separated list"
	}
	return "use a single value"
}

// readEnvironment returns the settings among the variables, as os.Environ has them. A name that is nearly one is
// refused: a cluster of one node where three were meant says that it is ready, too. idle are other names with the prefix.
// They end no node, as not everybody chooses them: Kubernetes puts CARTWHEEL_PORT=tcp://... into the pods beside a
// service that is called cartwheel.
func readEnvironment(environment []string) (given layer, idle []string, err error) {
	known, given := newFlags(), layer{}
	var errs []error
	for _, variable := range environment {
		name, value, _ := strings.Cut(variable, "=")
		short, ours := strings.CutPrefix(name, Prefix)
		if !ours || slices.Contains(ofCommands, name) {
			continue
		}
		key := strings.ReplaceAll(strings.ToLower(short), "_", "-")
		if flag := known.Lookup(key); flag != nil && !flag.Hidden {
			given[key] = setting{text: value, origin: name}
		} else if near := Nearest(known, key); near != "" {
			errs = append(errs, fmt.Errorf("%s is not a known setting; "+
				"did you mean %s? Correct the variable, or unset it", name, variableOf(near)))
		} else {
			idle = append(idle, name)
		}
	}
	return given, idle, errors.Join(errs...)
}

// variableOf returns the environment variable of a flag.
func variableOf(flag string) string {
	return Prefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// name puts the origin of the setting that a line of err begins with before that line.
func (o origins) name(err error) error {
	if err == nil {
		return nil
	}
	lines := strings.Split(err.Error(), "\n")
	for i, line := range lines {
		setting := line[:strings.IndexAny(line+":", " :")]
		if origin, ok := o[setting]; ok {
			lines[i] = origin + ": " + line
		}
	}
	return errors.New(strings.Join(lines, "\n"))
}

// values reads flags by name. It panics for a name that they do not have.
type values struct{ f *pflag.FlagSet }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (v values) String(name string) string { return must(v.f.GetString(name)) }

// Strings takes away the spaces that people write after commas.
func (v values) Strings(name string) []string {
	texts := slices.Clone(must(v.f.GetStringSlice(name)))
	for i := range texts {
		texts[i] = strings.TrimSpace(texts[i])
	}
	return texts
}

func (v values) Int(name string) int   { return must(v.f.GetInt(name)) }
func (v values) Bool(name string) bool { return must(v.f.GetBool(name)) }
