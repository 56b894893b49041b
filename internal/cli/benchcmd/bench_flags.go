package benchcmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
)

// flagByExtension maps the extensions of well-known formats to the flag that writes the format, or to "" if no flag does.
var flagByExtension = map[string]string{
	".html": "report", ".htm": "report", ".json": "json", ".csv": "csv", ".png": "png",
	".pdf": "", ".svg": "", ".jpg": "", ".md": "", ".tsv": "", ".xls": "", ".xlsx": "", ".xml": "", ".yaml": "", ".yml": "",
}

// warnOfExtension prints a warning if path, the value of the named flag, has the extension of a format that the flag does not write.
func warnOfExtension(stderr io.Writer, flag, path string) {
	extension := strings.ToLower(filepath.Ext(path))
	writer, known := flagByExtension[extension]
	isHTMLInTextFile := extension == ".txt" && flag == "report"
	if known && writer != flag || isHTMLInTextFile {
		output.Warn(stderr, "warning: --%s %s: the extension names another format, but does not change what is written; "+
			"--report writes HTML, --json writes JSON, and --csv writes CSV", flag, output.Printable(path))
	}
}

// checkOutputFile validates path, the value of the named flag, if that flag was given. It returns an error if path is
// empty, is "-" or a directory, or lies in a directory that does not exist.
func checkOutputFile(f *pflag.FlagSet, flag, path string) error {
	if !f.Changed(flag) {
		return nil
	}
	if path == stdoutPath || isDirectory(path) {
		return fmt.Errorf("--%s %q: specify a file name", flag, path)
	}
	if dir := filepath.Dir(path); !isDirectory(dir) {
		return fmt.Errorf("--%s %s: the directory %s does not exist; create it first", flag, path, dir)
	}
	return nil
}

// checkOutputDirectory validates path, the value of the named flag, if that flag was given. The
// directory does not have to exist yet, and is not created. It returns an error if path is empty,
// or if path or one of its parents exists and is not a directory.
func checkOutputDirectory(f *pflag.FlagSet, flag, path string) error {
	if !f.Changed(flag) {
		return nil
	}
	for at := filepath.Clean(path); ; at = filepath.Dir(at) {
		if _, err := os.Lstat(at); err == nil || at == filepath.Dir(at) {
			if !isDirectory(at) {
				return fmt.Errorf("--%s %s: %s is not a directory", flag, path, at)
			}
			return nil
		}
	}
}

func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// benchFlagSynonyms maps flag names that users often guess to the real flags.
var benchFlagSynonyms = map[string]string{
	"nodes": "--local", "replicas": "--n", "strict": "--quorum strict", "sloppy": "--quorum sloppy", "consistency": "--r and --w",
	"duration": "--for", "time": "--for", "reads": "--workload mixed:0.8", "threads": "--clients", "connections": "--clients",
	"partition": "--during partition", "kill": "--during kill", "faults": "--during",
	"rounds": "--count", "repeat": "--count",
	"plot": "--report FILE or --png DIRECTORY", "chart": "--report FILE or --png DIRECTORY",
}

// benchFlagError turns a flag parsing error into a usage error that suggests the right flag or
// describes the expected value.
func benchFlagError(cmd *cobra.Command, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		if suggestion := benchFlagSynonyms[unknown.GetSpecifiedName()]; suggestion != "" {
			return exit.Usagef("%v; did you mean %s?", err, suggestion)
		}
	}
	return cmd.Root().FlagErrorFunc()(cmd, err)
}
