package health

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// Auth is what a member says of tokens: what it enforces, which may be less than it was told.
type Auth struct {
	Mode       string     `json:"mode"` // "off", "observe" or "require"
	Tokens     int        `json:"tokens"`
	Digest     string     `json:"digest,omitempty"`      // the same where the tokens are
	Error      string     `json:"error,omitempty"`       // why its tokens file does not hold
	AuditError string     `json:"audit_error,omitempty"` // why its audit log is not written
	Observed   []Observed `json:"observed,omitempty"`    // in the last hour, the latest first
}

// Observed is a client that the mode observe serves and require would refuse.
type Observed struct {
	Name     string    `json:"name,omitempty"` // of its token
	Address  string    `json:"address"`
	Why      string    `json:"why"`
	Requests uint64    `json:"requests"`
	Last     time.Time `json:"last"`
}

// AuthOf returns what the members that answer say of tokens, by name; nil if none says anything. A member of an older
// version says nothing, and lets everybody in.
func AuthOf(members []Member) map[string]Auth {
	all, some := map[string]Auth{}, false
	for _, m := range members {
		if m.Alive && !m.Silent && !m.Dead {
			said := cmp.Or(m.Report, &Report{}).Auth
			all[m.Name], some = *cmp.Or(said, &Auth{Mode: "off"}), some || said != nil
		}
	}
	if !some {
		return nil
	}
	return all
}

// tokens finds files that are wrong, or differ. Modes that differ are no finding: they do while the members restart one
// by one, and each restart waits until all is well.
func (j *judge) tokens() {
	all, holders := AuthOf(j.Members), map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		a := all[name]
		if a.Error != "" {
			j.add(Finding{State: Trouble, Kind: Tokens, Member: name,
				What: name + " could not reload its tokens file and still uses its previous access rules: " + a.Error,
				Do:   "fix the file, and the node will reload it automatically"})
		}
		if a.AuditError != "" {
			j.add(Finding{State: Trouble, Kind: Audit, Member: name, What: name + " has a problem with its audit log: " + a.AuditError,
				Do: "fix the cause, then rotate the audit log"})
		}
		if a.Digest != "" {
			holders[a.Digest] = append(holders[a.Digest], name)
		}
	}
	if len(holders) < 2 {
		return
	}
	var groups []string
	for digest, names := range holders {
		groups = append(groups, strings.Join(names, ", ")+" ("+digest+")")
	}
	slices.Sort(groups)
	j.add(Finding{State: Trouble, Kind: Tokens, What: "the tokens files differ between " + strings.Join(groups, " and "),
		Do: "copy the same tokens file to all members; a revoked token still works on any member that has the old file"})
}
