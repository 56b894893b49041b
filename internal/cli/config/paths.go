package config

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"cartwheel/internal/server/auth"
)

// pathSettings are the settings of a node that name a file or directory, except for config.
var pathSettings = []string{"data", "certs", "http-cert", "http-key", "tokens", "audit-log"}

// pathMistakes are what remains in a path when an environment file, a service manager or YAML passes on text that was
// written for a shell.
var pathMistakes = []struct {
	pattern *regexp.Regexp
	problem string
}{
	{regexp.MustCompile(`\r`), "contains a carriage return; save the file that sets it with Unix line endings"},
	{regexp.MustCompile(`[\x00-\x1f\x7f\x{feff}]`), "contains a control character; remove it"},
	{regexp.MustCompile(`["“”]|(^|/)['‘\x60]`), "contains quotes, which would become part of the name; remove them"},
	{regexp.MustCompile(`^~[^/]*/|^~$`), "starts with ~, which only a shell expands; write out the home directory"},
	{regexp.MustCompile(`\$[{(A-Za-z_]`), "contains a variable that was not expanded; write out its value"},
	{regexp.MustCompile(` #`), "contains a comment, which would become part of the name; move the comment to its own line"},
	{regexp.MustCompile(`^\pZ|\pZ$`), "starts or ends with a space; remove it"},
}

// pathMistake returns what is suspicious about a path, or "". exists reports whether the file system already has every
// suspicious part of the path.
func pathMistake(path string) (problem string, exists bool) {
	for _, m := range pathMistakes {
		found := m.pattern.FindAllStringIndex(path, -1)
		if found == nil {
			continue
		}
		last := found[len(found)-1][1] - 1
		rest, _, _ := strings.Cut(path[last:], "/")
		if _, err := os.Lstat(path[:last] + rest); err != nil {
			return m.problem, false
		}
		problem = cmp.Or(problem, m.problem)
	}
	return problem, problem != ""
}

// CheckPath rejects a path with quotes, an unexpanded variable or a similar mistake, unless a file or directory really has
// that name. The error starts with source, which is the name of the flag, variable or argument.
func CheckPath(source, path string) error {
	problem, exists := pathMistake(path)
	if problem == "" || exists {
		return nil
	}
	shown, _, _ := strings.Cut(path, "\n") // a private key may have been pasted in place of its file name
	return fmt.Errorf("%s %.200q: the path %s", source, auth.Redact(shown), problem)
}

// checkPaths checks the path settings of a node. It only warns about an oddly named path that exists, because an earlier
// release may have stored the node's data there. log may be nil.
func checkPaths(k flagValues, log *slog.Logger) (errs []error) {
	for _, name := range pathSettings {
		path := k.String(name)
		errs = append(errs, CheckPath(name, path))
		if _, exists := pathMistake(path); !exists || log == nil {
			continue
		}
		absolute, _ := filepath.Abs(path) // fails only without a working directory
		advice := "if you meant another path, move the files to that path before you correct the setting"
		if name == "data" {
			advice = "to keep the data, stop the node, move this directory's contents to the intended directory, and only then correct the setting"
		}
		log.Warn("the path in --"+name+" looks like a mistake, but it exists and is used literally; "+advice, "path", absolute)
	}
	return errs
}
