package membership

import (
	"fmt"
	"strings"

	"cartwheel/internal/cluster/plan"
	"cartwheel/ring"
)

// checkDiskSpace returns a wait reason if a member lacks the disk space for an automatic join, and
// otherwise "". Reconfigurer.Change skips this check, so that an operator can override it.
func (p *pollResult) checkDiskSpace(c ring.Change) string {
	if len(c.Join) == 0 {
		return "" // An operator has started this change, and has seen its plan.
	}
	measured := plan.Measurements{Disks: map[string]plan.Disk{}}
	if p.partitionKeys != nil {
		measured.PartitionKeys = p.partitionKeys()
	}
	for uuid, r := range p.reports {
		if r.Disk != nil {
			measured.Disks[uuid] = *r.Disk
		}
	}
	for _, j := range p.joiners {
		if j.AvailableBytes != nil {
			measured.Disks[j.Node.UUID] = plan.Disk{Available: *j.AvailableBytes}
		}
	}
	full, err := plan.CheckDiskSpace(p.doc, c, measured)
	switch {
	case err != nil:
		return err.Error()
	case len(full) > 0:
		return fmt.Sprintf(`%s; free up disk space, or override this check with "cartwheel cluster commit --force"`, strings.Join(full, ", "))
	}
	return ""
}
