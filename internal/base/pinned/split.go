package pinned

import (
	"strconv"
	"strings"
)

// Split divides a path below an access path into the directory's descriptor and a relative path.
// The descriptor is valid for as long as the access path is.
func Split(path string) (dir int, relative string, ok bool) {
	rest, hasPrefix := strings.CutPrefix(path, accessPrefix)
	if !hasPrefix {
		return 0, "", false
	}

	number, relative, _ := strings.Cut(rest, "/")
	dir, err := strconv.Atoi(number)
	return dir, relative, err == nil && relative != ""
}
