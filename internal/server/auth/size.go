package auth

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"

	"go.yaml.in/yaml/v4"
)

// maxItems limits the keys, values and list items of a tokens file. The YAML parser needs several hundred bytes for each.
const maxItems = 500_000

var errTooManyItems = fmt.Errorf("the file has more than %d YAML keys, values and list items, counting those in aliases; "+
	`use fewer tokens, or patterns such as "logs-*" instead of long lists of buckets`, maxItems)

var tagDirective = regexp.MustCompile(`%TAG[ \t]+!`)

// CheckDirectives rejects YAML text with a %TAG directive. Such directives have no meaning in Cartwheel's files, and can
// make the parser use quadratic time and memory.
func CheckDirectives(data []byte) error {
	if tagDirective.Match(bytes.ReplaceAll(data, []byte{0}, nil)) { // Removing zero bytes makes UTF-16 text match too.
		return errors.New("the file contains a %TAG directive, which is not supported; remove it")
	}
	return nil
}

// checkSeparators rejects a file with too many items before the parser allocates them. It estimates their number from the
// characters that introduce them.
func checkSeparators(data []byte) error {
	items := 0
	for i, b := range data {
		switch {
		case b == ':' || b == '?' || b == '{':
			items += 2 // a key and its value
		case b == ',' || b == '[', b == '-' && (i+1 == len(data) || data[i+1] <= ' ' || data[i+1] > '~'):
			items++
		}
	}
	// A token in flow style has a comma as well as a colon for each field, so the estimate can be too high by half.
	if items > maxItems*3/2 {
		return errTooManyItems
	}
	return nil
}

// expandedSize is the size of a YAML document after expanding its aliases.
type expandedSize struct{ items, bytes int }

// addNode adds the size of a node and of its descendants down to the given depth. It fails as soon
// as the total exceeds a limit.
func (e *expandedSize) addNode(n *yaml.Node, depth int) error {
	n = resolveAlias(n)
	if e.items++; e.items > maxItems {
		return errTooManyItems
	}
	if e.bytes += len(n.Value); e.bytes > maxFileBytes {
		return fmt.Errorf("with its aliases expanded, the file is larger than %d MiB", maxFileBytes>>20)
	}
	for i := 0; depth > 0 && i < len(n.Content); i++ {
		if err := e.addNode(n.Content[i], depth-1); err != nil {
			return err
		}
	}
	return nil
}
