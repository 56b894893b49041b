package nodecmd

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"cartwheel/internal/cli/config"
)

// findLocalNodes returns the URLs of the "serve" processes in the process file system at proc. A health check does not receive
// the container's arguments, and the node is not process 1 if the container has an init process.
func findLocalNodes(proc string, root *cobra.Command) ([]*url.URL, error) {
	processes, err := filepath.Glob(filepath.Join(proc, "[0-9]*"))
	if err != nil {
		return nil, err
	}

	var nodes []*url.URL
	for _, process := range processes {
		if !isSameProgramAndNetwork(process, filepath.Join(proc, "self")) {
			continue
		}
		commandLine, err := readStrings(filepath.Join(process, "cmdline"))
		if err != nil {
			continue // The process has exited.
		}
		command, args, err := root.Find(commandLine[1:])
		if err != nil || command.Name() != "serve" {
			continue
		}

		node, err := readNodeURL(process, args)
		if err != nil {
			return nil, fmt.Errorf("read the settings of process %s: %w", filepath.Base(process), err)
		}
		nodes = append(nodes, node)
	}

	if len(nodes) == 0 {
		return nil, errors.New(`found no "cartwheel serve" process; run the probe as the node's user, or pass the node's URL`)
	}
	return nodes, nil
}

// isSameProgramAndNetwork reports whether two processes share their binary and their network namespace. It returns false for a
// process that this user may not inspect.
func isSameProgramAndNetwork(process, self string) bool {
	for _, link := range []string{"exe", "ns/net"} {
		theirs, theirErr := os.Readlink(filepath.Join(process, link))
		ours, ourErr := os.Readlink(filepath.Join(self, link))
		theirs = strings.TrimSuffix(theirs, " (deleted)") // An upgrade has replaced the binary.
		if theirErr != nil || ourErr != nil || theirs != ours {
			return false
		}
	}
	return true
}

func readNodeURL(process string, args []string) (*url.URL, error) {
	environment, err := readStrings(filepath.Join(process, "environ"))
	if err != nil {
		return nil, err
	}
	dir, err := os.Readlink(filepath.Join(process, "cwd"))
	if err != nil {
		return nil, err
	}
	return config.LocalURL(args, environment, dir)
}

// readStrings reads a file of strings that each end with a zero byte. The result has at least one element.
func readStrings(path string) ([]string, error) {
	data, err := os.ReadFile(path)
	return strings.Split(strings.TrimSuffix(string(data), "\x00"), "\x00"), err
}
