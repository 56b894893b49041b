package membership

import (
	"fmt"
	"strings"

	"cartwheel/internal/cluster/plan"
	"cartwheel/ring"
)

// overfull returns why nodes cannot join by themselves, "" if all disks have room for the change. An operator may
// insist: Change asks nobody for room.
func (p *polled) overfull(c ring.Change) string {
	if len(c.Join) == 0 {
		return "" // an operator has been told
	}
	known := plan.Known{Disks: map[string]plan.Disk{}}
	for uuid, r := range p.reports {
		if r.Disk != nil {
			known.Disks[uuid] = *r.Disk
		}
	}
	for _, j := range p.joiners {
		if j.Room != nil {
			known.Disks[j.Node.UUID] = plan.Disk{Room: *j.Room}
		}
	}
	full, err := plan.Overfull(p.doc, c, known)
	switch {
	case err != nil:
		return err.Error()
	case len(full) > 0:
		return fmt.Sprintf(`%s; free up disk space, or override this check with "cartwheel cluster commit --force"`, strings.Join(full, ", "))
	}
	return ""
}
