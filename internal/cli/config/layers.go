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

// Prefix is the prefix of all of Cartwheel's environment variables.
const Prefix = "CARTWHEEL_"

// These variables configure the client commands. They are not settings of a node.
const (
	EndpointVariable  = Prefix + "ENDPOINT"
	ChaosVariable     = Prefix + "CHAOS"
	CAVariable        = Prefix + "CA"
	TokenVariable     = Prefix + "TOKEN"
	TokenFileVariable = Prefix + "TOKEN_FILE"
	CertVariable      = Prefix + "CERT"
	CertKeyVariable   = Prefix + "CERT_KEY"
	ProbeVariable     = Prefix + "PROBE"
)

// clientVariables lists the variables that a node ignores without a warning.
var clientVariables = []string{
	EndpointVariable, ChaosVariable, chaos.PipesEnvVar, CAVariable, TokenVariable, TokenFileVariable, CertVariable, CertKeyVariable,
	ProbeVariable,
}

// setting is the value that the environment or the file gives to a flag.
type setting struct {
	text   string
	origin string // the variable, or the file and line, for error messages
	line   int    // the line in the file
}

// layer holds the settings from one source, by flag name.
type layer map[string]setting

// origins maps the name of each flag that was set from a layer to the variable or line that set it.
type origins map[string]string

// readLayers sets the flags that the command line did not set, first from the environment and then
// from the configuration file. ignored lists the variables and settings that have no effect.
func readLayers(f *pflag.FlagSet, environment []string) (from origins, ignored []string, err error) {
	inEnvironment, ignored, err := readEnvironment(environment)
	if err != nil {
		return nil, nil, err
	}
	from = origins{}
	if err := inEnvironment.applyTo(f, from); err != nil {
		return nil, nil, err
	}
	path := flagValues{f}.String("config")
	if path == "" {
		return from, ignored, nil
	}
	if err := CheckPath("config", path); err != nil {
		return nil, nil, from.annotate(err)
	}
	data, err := ReadFile(path)
	if err != nil {
		return nil, nil, err
	}
	inFile, more, err := parseFile(path, data)
	return from, append(ignored, more...), errors.Join(err, inFile.applyTo(f, from))
}

// applyTo sets each of the layer's flags that is not set yet, and records its origin in from.
func (l layer) applyTo(f *pflag.FlagSet, from origins) error {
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
			// The failed Set has left a zero value, which would cause a second, misleading error.
			_ = flag.Value.Set(flag.DefValue)
		}
		errs = append(errs, fmt.Errorf("%s: %s %q: %s", s.origin, name, s.text, valueAdvice(flag)))
	}
	return errors.Join(errs...)
}

// valueAdvice describes the kind of value that a flag expects, such as "use an integer".
func valueAdvice(flag *pflag.Flag) string {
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

// readEnvironment extracts the settings from environment, which has the format of os.Environ. A
// misspelled setting is an error, because otherwise a cluster of one node could report that it is
// ready when three nodes were intended. Other unknown variables with the prefix are only listed in
// ignored, because the operator may not control them: Kubernetes sets CARTWHEEL_PORT=tcp://... in
// pods if a service is named cartwheel.
func readEnvironment(environment []string) (given layer, ignored []string, err error) {
	known, given := newFlags(), layer{}
	var errs []error
	for _, variable := range environment {
		name, value, _ := strings.Cut(variable, "=")
		short, ours := strings.CutPrefix(name, Prefix)
		if !ours || slices.Contains(clientVariables, name) {
			continue
		}
		key := strings.ReplaceAll(strings.ToLower(short), "_", "-")
		if flag := known.Lookup(key); flag != nil && !flag.Hidden {
			given[key] = setting{text: value, origin: name}
		} else if near := SuggestFlag(known, key); near != "" {
			errs = append(errs, fmt.Errorf("%s is not a known setting; "+
				"did you mean %s? Correct the variable, or unset it", name, variableName(near)))
		} else {
			ignored = append(ignored, name)
		}
	}
	return given, ignored, errors.Join(errs...)
}

// variableName returns the name of the environment variable for a flag.
func variableName(flag string) string {
	return Prefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// annotate prefixes each line of err that starts with the name of a setting with that setting's
// origin.
func (o origins) annotate(err error) error {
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

// flagValues reads the values of flags by name. Its methods panic if the flag does not exist or has
// another type.
type flagValues struct{ f *pflag.FlagSet }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (v flagValues) String(name string) string { return must(v.f.GetString(name)) }

// Strings returns the items of a list flag, without the spaces that users write after commas.
func (v flagValues) Strings(name string) []string {
	texts := slices.Clone(must(v.f.GetStringSlice(name)))
	for i := range texts {
		texts[i] = strings.TrimSpace(texts[i])
	}
	return texts
}

func (v flagValues) Int(name string) int   { return must(v.f.GetInt(name)) }
func (v flagValues) Bool(name string) bool { return must(v.f.GetBool(name)) }
