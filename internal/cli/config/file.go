package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v4"

	"cartwheel/internal/base/smallfile"
	"cartwheel/internal/server/auth"
)

// flagsOnly lists the flags of "serve" that could have no effect in the file.
var flagsOnly = []string{"config", "endpoint", "help", "until-stdin-closes"}

// maxConfigBytes limits the size of a configuration file. A larger file is probably the wrong file,
// and is rejected without being parsed.
const maxConfigBytes = 1 << 20

// maxValueBytes limits one value with its aliases expanded, which could otherwise be far larger than the file.
const maxValueBytes = 64 << 10

// maxFileErrors is the number of errors after which the rest of a file is not checked.
const maxFileErrors = 100

// fileError is one problem in a configuration file. Line 0 refers to the file as a whole.
type fileError struct {
	line int
	text string
}

// ReadFile returns the content of a configuration file, for use with [Check].
func ReadFile(path string) ([]byte, error) {
	data, err := smallfile.Read(path, maxConfigBytes)
	if err != nil {
		return nil, fmt.Errorf("configuration file %s: %w", path, errors.Unwrap(err))
	}
	return data, nil
}

// parseFile returns the valid settings in data, which is the content of the file at path. Values
// are kept exactly as written, because YAML would turn the zone 1.10 into 1.1. ignored lists the
// settings that have no effect. The error has one line for each problem, and the valid settings are
// returned even with an error.
func parseFile(path string, data []byte) (given layer, ignored []string, err error) {
	given, ignored, mistakes := parseSettings(data)
	origin := func(line int) string {
		if line == 0 {
			return "configuration file " + path
		}
		return fmt.Sprintf("configuration file %s, line %d", path, line)
	}
	for name, s := range given {
		s.origin = origin(s.line)
		given[name] = s
	}
	for i := range ignored {
		ignored[i] = "configuration file " + path + ": " + ignored[i]
	}
	var errs []error
	for _, m := range mistakes {
		errs = append(errs, fmt.Errorf("%s: %s", origin(m.line), auth.Redact(m.text)))
	}
	return given, ignored, errors.Join(errs...)
}

// parseSettings parses a flat YAML mapping in UTF-8, or in UTF-16 with a byte order mark. It
// returns the valid settings, the parts of the file that have no effect, and the errors. It
// continues after an invalid setting, up to maxFileErrors errors.
func parseSettings(data []byte) (given layer, ignored []string, mistakes []fileError) {
	if len(data) > maxConfigBytes {
		return nil, nil, []fileError{{0, fmt.Sprintf("the file is larger than %d MiB, which is the limit for a configuration file", maxConfigBytes>>20)}}
	}
	if err := auth.CheckDirectives(data); err != nil {
		return nil, nil, []fileError{{0, err.Error()}}
	}

	var document yaml.Node
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	switch err := decoder.Decode(&document); {
	case errors.Is(err, io.EOF), err == nil && document.Content[0].Tag == "!!null":
		return nil, nil, nil // the file has only comments
	case err != nil:
		return nil, nil, []fileError{describeSyntaxError(err)}
	case document.Content[0].Kind == yaml.ScalarNode:
		return nil, nil, []fileError{{document.Content[0].Line, fmt.Sprintf("%.60q is not a setting; %s", document.Content[0].Value, syntaxAdvice)}}
	case document.Content[0].Kind != yaml.MappingNode:
		return nil, nil, []fileError{{document.Content[0].Line, "the file contains no settings; " + syntaxAdvice}}
	}

	if err := decoder.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		ignored = append(ignored, `everything after the second "---"`)
	}
	known, seen := newFlags(), map[string]int{} // seen maps each name to its line
	given = layer{}
	pairs := document.Content[0].Content
	for i := 0; i+1 < len(pairs); i += 2 {
		name, line := pairs[i].Value, pairs[i].Line
		reject := func(format string, args ...any) {
			mistakes = append(mistakes, fileError{line, fmt.Sprintf(format, args...)})
		}
		if len(mistakes) == maxFileErrors {
			reject("stopped checking after %d errors", maxFileErrors)
			break
		}
		earlier, twice := seen[name]
		seen[name] = line
		switch flag := known.Lookup(name); {
		case twice:
			reject("%.100s is already set on line %d; remove one of the two lines", name, earlier)
		case slices.Contains(flagsOnly, name):
			reject("%s has no effect in a configuration file; remove this line", name)
		case flag == nil:
			reject("unknown setting %.100q; %s", name, suggestSetting(known, name[:min(len(name), 100)]))
		default:
			if text, problem := flagValueFromYAML(pairs[i+1], flag); problem == "" {
				given[name] = setting{text: text, line: line}
			} else {
				reject("%s %s", name, problem)
			}
		}
	}
	return given, ignored, mistakes
}

// flagValueFromYAML converts a YAML value to the text that would set the flag on the command line.
// If the value does not fit the flag, problem explains why.
func flagValueFromYAML(v *yaml.Node, flag *pflag.Flag) (text, problem string) {
	if v.Kind == yaml.AliasNode {
		v = v.Alias
	}
	_, list := flag.Value.(pflag.SliceValue)
	wanted := valueAdvice(flag)
	tooLong := fmt.Sprintf("is longer than %d KiB, which is the limit for one setting", maxValueBytes>>10)
	switch {
	case len(v.Value) > maxValueBytes:
		return "", tooLong
	case v.Kind == yaml.ScalarNode && v.Tag == "!!null":
		if !list && flag.Value.Type() != "string" {
			return "", "has no value: " + wanted + ", or remove the line"
		}
		return "", ""
	case v.Kind == yaml.ScalarNode:
		return v.Value, ""
	case v.Kind == yaml.SequenceNode && list:
		var items []string
		size := 0
		for _, item := range v.Content {
			if item.Kind == yaml.AliasNode {
				item = item.Alias
			}
			if item.Kind != yaml.ScalarNode {
				return "", fmt.Sprintf("has an item on line %d that is not a string: use HOST:PORT without spaces", item.Line)
			}
			if size += len(item.Value) + 1; size > maxValueBytes {
				return "", tooLong
			}
			items = append(items, item.Value)
		}
		return strings.Join(items, ","), ""
	case v.Kind == yaml.SequenceNode:
		return "", "must not be a list: " + wanted
	}
	return "", "must not contain nested settings: " + wanted
}

const syntaxAdvice = "write each setting as NAME: VALUE without indentation, with a plain space after the colon, " +
	"and quote a value that has special characters"

// describeSyntaxError converts an error of the YAML parser. The parser may notice a mistake only on
// a later line, so the text also names the start of the construct that it was reading.
func describeSyntaxError(err error) fileError {
	e, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return fileError{0, "invalid YAML: " + err.Error()}
	}
	if e.Stage == yaml.ReaderStage {
		return fileError{0, "the file is not valid text: " + e.Message + "; save it as UTF-8"}
	}

	problem := e.Message
	if e.ContextMsg != "" && e.ContextMark.Line != e.Mark.Line {
		problem += fmt.Sprintf(" %s that starts on line %d", e.ContextMsg, e.ContextMark.Line)
	}
	return fileError{e.Mark.Line, "invalid YAML: " + problem + "; " + syntaxAdvice}
}
