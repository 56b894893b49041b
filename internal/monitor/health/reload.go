package health

import (
	"strings"

	"cartwheel/internal/base/userfile"
)

// reloadAdvice returns the remedy for a member's failed reload. The usual remedy is to correct a
// file, which does not help if the member cannot see the corrected file.
func reloadAdvice(reloadError, usual string) string {
	if strings.Contains(reloadError, userfile.ErrStaleMount.Error()) {
		return "mount the directory instead of the file, and restart the node's container"
	}
	return usual
}
