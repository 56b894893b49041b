package config

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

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
	text, m := decodeText(data)
	if m != nil {
		return nil, nil, []fileError{*m}
	}
	var document yaml.Node
	decoder := yaml.NewDecoder(strings.NewReader(text))
	err := decoder.Decode(&document)
	if errors.Is(err, io.EOF) || err == nil && document.Content[0].Tag == "!!null" {
		return nil, nil, nil // the file has only comments
	}
	if err != nil || document.Content[0].Kind != yaml.MappingNode {
		return nil, nil, []fileError{locateSyntaxError(text, err)}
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

// decodeText converts data to UTF-8 without a byte order mark. It returns an error if the file is
// too large, has a forbidden YAML directive, or is not text.
func decodeText(data []byte) (string, *fileError) {
	if len(data) > maxConfigBytes {
		return "", &fileError{0, fmt.Sprintf("the file is larger than %d MiB, which is the limit for a configuration file", maxConfigBytes>>20)}
	}
	if err := auth.CheckDirectives(data); err != nil {
		return "", &fileError{0, err.Error()}
	}
	for mark, order := range map[string]binary.ByteOrder{"\xff\xfe": binary.LittleEndian, "\xfe\xff": binary.BigEndian} {
		if bytes.HasPrefix(data, []byte(mark)) {
			units := make([]uint16, len(data)/2-1)
			for i := range units {
				units[i] = order.Uint16(data[2+2*i:])
			}
			return string(utf16.Decode(units)), nil
		}
	}
	if bytes.IndexByte(data, 0) >= 0 {
		return "", &fileError{0, "the file is not UTF-8 text (it may be UTF-16 without a byte order mark); save it as UTF-8"}
	}
	for i, line := range bytes.Split(data, []byte("\n")) {
		if !utf8.Valid(line) {
			return "", &fileError{i + 1, "the line is not valid UTF-8; save the file as UTF-8"}
		}
	}
	return strings.TrimPrefix(string(data), "\ufeff"), nil
}

// maxReparsedBytes limits the search for the line with a syntax error, which parses the file again for each line. For a
// file that would need more, the message is the parser's own.
const maxReparsedBytes = 4 << 20

// locateSyntaxError explains why text is not a YAML mapping, and finds the line to correct. err is
// the parser's error, or nil if text is valid YAML of another kind.
func locateSyntaxError(text string, err error) fileError {
	reason, line := "the file contains no settings", 1
	if err != nil {
		place := yamlLine.FindStringSubmatch(err.Error())
		reason = "invalid YAML: " + strings.TrimPrefix(err.Error(), place[0]) + "; look for an unclosed quote or bracket"
		line, _ = strconv.Atoi(cmp.Or(place[1], "1")) // the pattern matches only digits
	}
	lines := strings.Split(strings.TrimRight(text, "\r\n"), "\n")
	if len(lines)*len(text) > maxReparsedBytes || strings.HasPrefix(text, "{") { // no prefix of a JSON document is valid
		return fileError{line, reason}
	}
	// The parser reports the line at which it gave up, which can be far from the error. The line to
	// correct is the first one after the longest prefix that is a valid mapping.
	line = len(lines)
	for line > 1 && !isMapping(strings.Join(lines[:line-1], "\n")) {
		line--
	}
	return fileError{line, cmp.Or(explainSyntaxError(strings.TrimRight(lines[line-1], " \r")), reason)}
}

// isMapping reports whether text is a valid YAML mapping or is empty.
func isMapping(text string) bool {
	var document yaml.Node
	err := yaml.Unmarshal([]byte(text), &document)
	return err == nil && (document.IsZero() || document.Content[0].Kind == yaml.MappingNode || document.Content[0].Tag == "!!null")
}

var (
	yamlLine = regexp.MustCompile(`^yaml: (?:line (\d+): )?`)
	// settingLine matches a line of the form NAME: VALUE with any indentation, and captures the
	// value.
	settingLine = regexp.MustCompile(`^\s*["']?[A-Za-z_-]+["']?\s*:(?:\s+(.*))?$`)
)

// explainSyntaxError describes a common mistake in a line that YAML rejects. It returns "" if it
// recognizes none.
func explainSyntaxError(line string) string {
	body := strings.TrimLeft(line, " \t")
	setting := settingLine.FindStringSubmatch(line)
	switch {
	case strings.Contains(line[:len(line)-len(body)], "\t"):
		return "the line starts with a tab, which YAML does not allow; do not indent settings, and indent list items with spaces"
	case strings.Contains(line, ":\u00a0"):
		return "the colon is followed by a non-breaking space; replace it with an ordinary space"
	case setting != nil && body != line:
		return "the setting is indented; remove the indentation"
	case setting != nil && strings.ContainsAny(setting[1][:min(1, len(setting[1]))], "@`%*"),
		setting != nil && unquotedColon.MatchString(setting[1]):
		return "the value contains characters that are special in YAML; put it in quotes"
	case setting != nil || body != line:
		return ""
	case strings.HasPrefix(line, "- "):
		return "the line starts with a dash, but the settings must not be a list; use NAME: VALUE"
	}
	return fmt.Sprintf("%.60q is not a setting: use NAME: VALUE, with a space after the colon", line)
}

// unquotedColon matches a value without quotes or brackets that contains a colon, which YAML would
// parse as another mapping.
var unquotedColon = regexp.MustCompile(`^[^"'\[{].*:(\s|$)`)
