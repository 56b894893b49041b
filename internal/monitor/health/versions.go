package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// FirstVersion is the oldest version that works with this one and opens its data. It knows format 1 of everything.
const FirstVersion = "eaa17db"

// Older stands for the version of a member that is too old to tell it.
const Older = "older"

// VersionNumber returns a version as people should read it. Releases before 0.3.0 identify themselves by their commit or
// not at all, and JSON keeps those released values. Any other version is returned unchanged.
func VersionNumber(reported string) string {
	switch reported {
	case FirstVersion, Older:
		return "0.1.0"
	case "e5a7d18":
		return "0.2.0"
	}
	return reported
}

// Build is the program that a member runs.
type Build struct {
	Version   string  `json:"version"`
	Formats   Formats `json:"formats"`
	Corrected bool    `json:"corrected"` // it has the corrections of Badger
}

// Formats are the newest ones that a program knows.
type Formats struct {
	Protocol int `json:"protocol"` // between nodes
	Disk     int `json:"disk"`     // of the data directory
	Ring     int `json:"ring"`     // of the ring document
}

// Versions says what the members run, and how far they could go back.
type Versions struct {
	Text      string             `json:"text"`
	Mixed     bool               `json:"mixed"`
	Members   map[string]Running `json:"members"` // by name, without those that do not answer
	Downgrade Downgrade          `json:"downgrade"`
}

// Running is what one member runs. An [Older] one has no formats.
type Running struct {
	Version string  `json:"version"`
	Formats Formats `json:"formats,omitzero"`
}

// VersionsOf says what the members of c run.
func VersionsOf(c Cluster) Versions {
	v := Versions{Members: map[string]Running{}, Downgrade: downgrade(c)}
	who := map[string][]string{}
	for _, m := range c.byName() {
		is := Running{Version: Older}
		switch r := m.says(); {
		case r != nil && r.Build != nil:
			is = Running{r.Build.Version, r.Build.Formats}
		case r == nil && !(m.Alive && m.Older):
			continue
		}
		v.Members[m.Name] = is
		number := VersionNumber(is.Version)
		who[number] = append(who[number], m.Name)
	}
	var parts []string
	for _, version := range slices.Sorted(maps.Keys(who)) {
		parts = append(parts, version+" on "+some(who[version]))
	}
	v.Text, v.Mixed = strings.Join(parts, "; "), len(who) > 1
	return v
}

// byName returns the members that are not given up, in the order of their names.
func (c Cluster) byName() []Member {
	members := slices.DeleteFunc(slices.Clone(c.Members), func(m Member) bool { return m.Dead })
	slices.SortFunc(members, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	return members
}

// says returns the member's report, or nil if there is none that is still true.
func (m Member) says() *Report {
	if !m.Alive || m.Silent {
		return nil
	}
	return m.Report
}

// who names the members whose report fits. It returns "" if there is none.
func (c Cluster) who(fits func(*Report) bool) string {
	var names []string
	for _, m := range c.byName() {
		if r := m.says(); r != nil && fits(r) {
			names = append(names, m.Name)
		}
	}
	return some(names)
}

// some lists the first names and counts the rest, so that a sentence about a large cluster stays a sentence.
func some(names []string) string {
	const most = 5
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}
