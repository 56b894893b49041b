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

// idleInFile are flags of "serve" that have no effect in the file. Earlier versions accepted them there, so they are a
// warning and no mistake.
var idleInFile = []string{"config", "endpoint", "help", "until-stdin-closes"}

// maxConfigBytes bounds a configuration file. A larger one is something else, and is refused unread.
const maxConfigBytes = 1 << 20

// maxValueBytes limits one value with its aliases expanded, which could otherwise be far larger than the file.
const maxValueBytes = 64 << 10

// maxMistakes is the number of mistakes after which the rest of a file is not checked.
const maxMistakes = 100

// mistake is one thing that is wrong in a configuration file; line 0 means the whole of it.
type mistake struct {
	line int
	text string
}

// ReadFile returns what is in a configuration file, for [Check].
func ReadFile(path string) ([]byte, error) {
	data, err := smallfile.Read(path, maxConfigBytes)
	if err != nil {
		return nil, fmt.Errorf("configuration file %s: %w", path, errors.Unwrap(err))
	}
	return data, nil
}

// parseFile returns the settings in data, the content of path. Values are texts exactly as they stand there: YAML itself
// would turn the zone 1.10 into 1.1. idle are settings that have no effect. The error has a line for each mistake, and does
// not hide the other settings.
func parseFile(path string, data []byte) (given layer, idle []string, err error) {
	given, idle, mistakes := parseSettings(data)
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
	for i := range idle {
		idle[i] = "configuration file " + path + ": " + idle[i]
	}
	var errs []error
	for _, m := range mistakes {
		errs = append(errs, fmt.Errorf("%s: %s", origin(m.line), m.text))
	}
	return given, idle, errors.Join(errs...)
}

// parseSettings reads a flat YAML mapping in UTF-8, or in UTF-16 that says so. What is wrong with one setting does
// not hide the others.
func parseSettings(data []byte) (given layer, idle []string, mistakes []mistake) {
	text, m := textOf(data)
	if m != nil {
		return nil, nil, []mistake{*m}
	}
	var document yaml.Node
	decoder := yaml.NewDecoder(strings.NewReader(text))
	err := decoder.Decode(&document)
	if errors.Is(err, io.EOF) || err == nil && document.Content[0].Tag == "!!null" {
		return nil, nil, nil // nothing but comments
	}
	if err != nil || document.Content[0].Kind != yaml.MappingNode {
		return nil, nil, []mistake{stumble(text, err)}
	}
	if err := decoder.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		idle = append(idle, `everything after the second "---"`)
	}
	known, seen := newFlags(), map[string]int{} // the line of each
	given = layer{}
	pairs := document.Content[0].Content
	for i := 0; i+1 < len(pairs); i += 2 {
		name, line := pairs[i].Value, pairs[i].Line
		refuse := func(format string, args ...any) {
			mistakes = append(mistakes, mistake{line, fmt.Sprintf(format, args...)})
		}
		if len(mistakes) == maxMistakes {
			refuse("stopped checking after %d errors", maxMistakes)
			break
		}
		earlier, twice := seen[name]
		seen[name] = line
		switch flag := known.Lookup(name); {
		case twice:
			refuse("%.100s is already set on line %d; remove one of the two lines", name, earlier)
		case slices.Contains(idleInFile, name):
			idle = append(idle, name)
		case flag == nil:
			refuse("unknown setting %.100q; %s", name, meant(known, name[:min(len(name), 100)]))
		default:
			if text, problem := valueOf(pairs[i+1], flag); problem == "" {
				given[name] = setting{text: text, line: line}
			} else {
				refuse("%s %s", name, problem)
			}
		}
	}
	return given, idle, mistakes
}

// valueOf returns a value as the flag would be given it, or what is wrong with it.
func valueOf(v *yaml.Node, flag *pflag.Flag) (text, problem string) {
	if v.Kind == yaml.AliasNode {
		v = v.Alias
	}
	_, list := flag.Value.(pflag.SliceValue)
	wanted := wantedBy(flag)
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

// textOf returns data as UTF-8 without a mark, or in which line it stops being text.
func textOf(data []byte) (string, *mistake) {
	if len(data) > maxConfigBytes {
		return "", &mistake{0, fmt.Sprintf("the file is larger than %d MiB, which is the limit for a configuration file", maxConfigBytes>>20)}
	}
	if err := auth.CheckDirectives(data); err != nil {
		return "", &mistake{0, err.Error()}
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
		return "", &mistake{0, "the file is not UTF-8 text (it may be UTF-16 without a byte order mark); save it as UTF-8"}
	}
	for i, line := range bytes.Split(data, []byte("\n")) {
		if !utf8.Valid(line) {
			return "", &mistake{i + 1, "the line is not valid UTF-8; save the file as UTF-8"}
		}
	}
	return strings.TrimPrefix(string(data), "\ufeff"), nil
}

// maxReparsedBytes limits the search for the line with a syntax error, which parses the file again for each line. For a
// file that would need more, the message is the parser's own.
const maxReparsedBytes = 4 << 20

// stumble says why text is no mapping. err is the parser's error, or nil if the text is YAML of another kind.
func stumble(text string, err error) mistake {
	why, line := "the file contains no settings", 1
	if err != nil {
		place := yamlLine.FindStringSubmatch(err.Error())
		why = "invalid YAML: " + strings.TrimPrefix(err.Error(), place[0]) + "; look for an unclosed quote or bracket"
		line, _ = strconv.Atoi(cmp.Or(place[1], "1")) // digits
	}
	lines := strings.Split(strings.TrimRight(text, "\r\n"), "\n")
	if len(lines)*len(text) > maxReparsedBytes || strings.HasPrefix(text, "{") { // of JSON no part is valid
		return mistake{line, why}
	}
	// The parser names the line where it gave up, which may be any. The one to correct is that
	// without which, and without all after it, there are settings.
	line = len(lines)
	for line > 1 && !isMapping(strings.Join(lines[:line-1], "\n")) {
		line--
	}
	return mistake{line, cmp.Or(usualMistake(strings.TrimRight(lines[line-1], " \r")), why)}
}

// isMapping reports whether text is settings or nothing.
func isMapping(text string) bool {
	var document yaml.Node
	err := yaml.Unmarshal([]byte(text), &document)
	return err == nil && (document.IsZero() || document.Content[0].Kind == yaml.MappingNode || document.Content[0].Tag == "!!null")
}

var (
	yamlLine = regexp.MustCompile(`^yaml: (?:line (\d+): )?`)
	// settingLine is a setting as it should be written, but for what precedes it.
	settingLine = regexp.MustCompile(`^\s*["']?[A-Za-z_-]+["']?\s*:(?:\s+(.*))?$`)
)

// usualMistake explains a line that YAML does not take, "" if it is none of the usual ones.
func usualMistake(line string) string {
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
		setting != nil && openColon.MatchString(setting[1]):
		return "the value contains characters that are special in YAML; put it in quotes"
	case setting != nil || body != line:
		return ""
	case strings.HasPrefix(line, "- "):
		return "the line starts with a dash, but the settings must not be a list; use NAME: VALUE"
	}
	return fmt.Sprintf("%.60q is not a setting: use NAME: VALUE, with a space after the colon", line)
}

// openColon is a value without quotes and brackets that has a colon as if it were a setting.
var openColon = regexp.MustCompile(`^[^"'\[{].*:(\s|$)`)
