package ring

import (
	"errors"
	"fmt"
	"unicode"
	"unicode/utf8"
)

// The limits of a document. Every node calls New for every version that it receives, and the limits
// keep that call within about a second and 100 MiB.
const (
	maxPartitions = 1 << 16 // a partition number is two bytes in storage keys
	maxN          = 64
	maxTokens     = 4096
	maxWeight     = 100
	maxMembers    = 4096
	maxPairs      = 1 << 22 // partitions times members; a pair takes 16 bytes while matching and 8 in the lists
	maxAllTokens  = 1 << 22 // tokens of all members together
	maxIDBytes    = 64
	maxTextBytes  = 255
	hashBytes     = 64 // SHA-256 in hex
)

// problems collects validation errors, so that Validate can report all of them at once.
type problems []error

func (p *problems) addf(format string, args ...any) {
	*p = append(*p, fmt.Errorf(format, args...))
}

func (p *problems) checkRange(what string, v, low, high int) {
	if v < low || v > high {
		p.addf("%s is %d, but must be %d to %d", what, v, low, high)
	}
}

// checkID records an error unless s is a short ASCII identifier, which needs no escaping in JSON,
// logs, file names or URLs.
func (p *problems) checkID(what, s string) {
	ok := s != "" && len(s) <= maxIDBytes
	for _, c := range []byte(s) {
		ok = ok && (c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c == '-' || c == '_' || c == '.')
	}
	if !ok {
		p.addf("%s is %.80q, but must be 1 to %d letters, digits, '-', '_' or '.'", what, s, maxIDBytes)
	}
}

// checkText records an error unless s is printable UTF-8 of low to high bytes. JSON would alter
// invalid UTF-8, and control characters would break log lines.
//
// Newer releases of Go know more printable characters. Text from users must therefore also pass
// stabletext.IsPrint, or some members could not decode the document.
func (p *problems) checkText(what, s string, low, high int) {
	if len(s) < low || len(s) > high {
		p.addf("%s %.80q has %d bytes, but must have %d to %d", what, s, len(s), low, high)
		return
	}
	if !utf8.ValidString(s) {
		p.addf("%s %q is not UTF-8", what, s)
		return
	}
	for _, r := range s {
		if !unicode.IsPrint(r) {
			p.addf("%s %q contains the unprintable character %q", what, s, r)
			return
		}
	}
}

// Validate returns all problems of d, joined with errors.Join, or nil. Each error includes the
// offending value. Validate checks this version alone, and does not compare it with its parent.
func (d Document) Validate() error {
	var p problems
	p.checkID("cluster", d.Cluster)
	d.validateParent(&p)
	p.checkRange("partitions", d.Partitions, 1, maxPartitions)
	if d.Partitions > 0 && d.Partitions&(d.Partitions-1) != 0 {
		p.addf("partitions is %d, but must be a power of two", d.Partitions)
	}
	p.checkRange("n", d.N, 1, maxN)
	p.checkRange("tokens", d.Tokens, 1, maxTokens)
	if d.Stage != StageNone && d.Stage != StageCopying && d.Stage != StageSwitching {
		p.addf("stage is %.80q, but must be copying, switching or none", d.Stage)
	}
	for _, id := range []struct{ what, value string }{{"realm", d.Realm}, {"label", d.Label}} {
		if id.value != "" {
			p.checkID(id.what, id.value)
		}
	}
	d.validateMembers(&p)
	d.validateSize(&p)
	d.validateRemoved(&p)
	d.validateConsistentTypes(&p)
	d.validateReplication(&p)
	return errors.Join(p...)
}

// validateParent checks that the version is at least 1, and that Parent is empty in version 1 and a
// well-formed hash in later versions.
func (d Document) validateParent(p *problems) {
	switch {
	case d.Version == 0:
		p.addf("version is 0, but must be 1 or more")
	case d.Version == 1 && d.Parent != "":
		p.addf("parent of version 1 is %.80q, but must be empty", d.Parent)
	case d.Version > 1 && !isHash(d.Parent):
		p.addf("parent of version %d is %.80q, but must be %d lower-case hex digits", d.Version, d.Parent, hashBytes)
	}
}

// isHash reports whether s has the form of a result of [Document.Hash], which is 64 lower-case hex
// digits.
func isHash(s string) bool {
	for _, c := range []byte(s) {
		if !(c >= '0' && c <= '9' || c >= 'a' && c <= 'f') {
			return false
		}
	}
	return len(s) == hashBytes
}

// validateMembers checks each member's fields, that UUIDs and names are unique, and that some
// member owns the data, both now and after a change in progress.
func (d Document) validateMembers(p *problems) {
	uuids, names := make(map[string]bool), make(map[string]bool)
	owners, next := 0, 0
	for i, m := range d.Members {
		prefix := fmt.Sprintf("member %d (%.80q): ", i, m.Name)
		p.checkID(prefix+"uuid", m.UUID)
		p.checkText(prefix+"name", m.Name, 1, maxIDBytes)
		p.checkText(prefix+"http", m.HTTP, 0, maxTextBytes)
		p.checkText(prefix+"peer", m.Peer, 0, maxTextBytes)
		p.checkText(prefix+"zone", m.Zone, 0, maxIDBytes)
		p.checkRange(prefix+"weight", m.Weight, 1, maxWeight)
		switch m.Status {
		case StatusJoining, StatusMember, StatusLeaving, StatusLeft:
		default:
			p.addf("%sstatus is %.80q, but must be joining, member, leaving or left", prefix, m.Status)
		}
		if m.Tokens != "" {
			p.checkID(prefix+"tokens", m.Tokens)
		}
		if m.Next != (Place{}) {
			p.checkRange(prefix+"next weight", m.Next.Weight, 1, maxWeight)
			p.checkText(prefix+"next zone", m.Next.Zone, 0, maxIDBytes)
		}
		if uuids[m.UUID] {
			p.addf("%suuid %.80q is used twice", prefix, m.UUID)
		}
		if names[m.Name] {
			p.addf("%sname is used twice", prefix)
		}
		uuids[m.UUID], names[m.Name] = true, true
		if m.isOwner() {
			owners++
		}
		if m.isNextOwner() {
			next++
		}
	}
	if owners == 0 {
		p.addf("none of the %d members has status member or leaving, so no member owns the data", len(d.Members))
	}
	if d.Stage != StageNone && next == 0 {
		p.addf("all %d members are leaving, so no member would own the data", len(d.Members))
	}
}

// validateSize checks the limits on the members, the (partition, member) pairs and the tokens.
func (d Document) validateSize(p *problems) {
	p.checkRange("number of members", len(d.Members), 1, maxMembers)
	if d.Partitions > 0 && len(d.Members) > maxPairs/d.Partitions {
		p.addf("%d members are too many for %d partitions; the limit is %d members",
			len(d.Members), d.Partitions, maxPairs/d.Partitions)
	}
	total := 0
	for _, m := range d.Members {
		// Skip values that are out of range. They are reported elsewhere, and could overflow the
		// sum.
		if w := max(m.Weight, m.Next.Weight); w > 0 && w <= maxWeight && d.Tokens <= maxTokens {
			total += w * d.Tokens
		}
	}
	if total > maxAllTokens {
		p.addf("with %d tokens per unit of weight, the ring has %d tokens, but the limit is %d; lower the weights proportionally", d.Tokens, total, maxAllTokens)
	}
}

// validateRemoved checks that each UUID in d.Removed is well-formed, is listed only once, and does
// not belong to a member.
func (d Document) validateRemoved(p *problems) {
	members, seen := make(map[string]bool), make(map[string]bool)
	for _, m := range d.Members {
		members[m.UUID] = true
	}
	for i, uuid := range d.Removed {
		p.checkID(fmt.Sprintf("removed %d", i), uuid)
		if seen[uuid] {
			p.addf("removed %d: uuid %.80q is listed twice", i, uuid)
		}
		if members[uuid] {
			p.addf("removed %d: uuid %.80q is listed both as removed and as a member, but a removed node can never rejoin", i, uuid)
		}
		seen[uuid] = true
	}
}
