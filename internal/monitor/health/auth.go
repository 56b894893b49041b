package health

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// Auth is a member's report on token authentication. It describes the rules in force, which may
// differ from the configured rules after a failed reload.
type Auth struct {
	Mode       string     `json:"mode"` // "off", "observe" or "require"
	Tokens     int        `json:"tokens"`
	Digest     string     `json:"digest,omitempty"`      // equal on members that have the same tokens
	Error      string     `json:"error,omitempty"`       // the reason why the tokens file was rejected
	AuditError string     `json:"audit_error,omitempty"` // the reason why the audit log cannot be written
	Observed   []Observed `json:"observed,omitempty"`    // from the last hour, newest first
}

// Observed describes a client whose requests are served under --auth observe but would be rejected
// under --auth require.
type Observed struct {
	Name     string    `json:"name,omitempty"` // the name of the client's token
	Address  string    `json:"address"`
	Why      string    `json:"why"`
	Requests uint64    `json:"requests"`
	Last     time.Time `json:"last"`
}

// AuthByMember returns the authentication reports of the responsive members by name, or nil if no
// member sent one. A member without such a report accepts all clients,
// and is listed with mode "off".
func AuthByMember(members []Member) map[string]Auth {
	all, anyReported := map[string]Auth{}, false
	for _, m := range members {
		if m.Alive && !m.Unresponsive && !m.ForceRemoved {
			reported := cmp.Or(m.Report, &Report{}).Auth
			all[m.Name], anyReported = *cmp.Or(reported, &Auth{Mode: "off"}), anyReported || reported != nil
		}
	}
	if !anyReported {
		return nil
	}
	return all
}

// checkTokens reports invalid tokens files, failing audit logs, and tokens files that differ
// between members. Different modes are not a finding, because they are normal during a rolling
// restart, in which each step waits for the cluster to be healthy.
func (e *evaluator) checkTokens() {
	all, holders := AuthByMember(e.Members), map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		a := all[name]
		if a.Error != "" {
			e.add(Finding{State: Degraded, Kind: KindTokens, Member: name,
				What: name + " could not reload its tokens file and still uses its previous access rules: " + a.Error,
				Do:   reloadAdvice(a.Error, "fix the file, and the node will reload it automatically")})
		}
		if a.AuditError != "" {
			e.add(Finding{State: Degraded, Kind: KindAuditLog, Member: name, What: name + " has a problem with its audit log: " + a.AuditError,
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
	e.add(Finding{State: Degraded, Kind: KindTokens, What: "the tokens files differ between " + strings.Join(groups, " and "),
		Do: "copy the same tokens file to all members; a revoked token still works on any member that has the old file"})
}
