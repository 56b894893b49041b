package statuscmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/certs"
	"cartwheel/internal/cli/output"
)

// renderTLS describes the members' TLS modes, the earliest certificate expiry, the clients that
// still connect without TLS, and any CA rotation. It returns "" if no member reports TLS details.
func renderTLS(all []client.Member, p output.Palette) string {
	members := slices.DeleteFunc(slices.Clone(all), func(m client.Member) bool { return m.TLS == nil })
	if len(members) == 0 {
		return ""
	}
	slices.SortFunc(members, func(a, b client.Member) int { return strings.Compare(a.Name, b.Name) })
	modes := map[string]int{}
	for _, m := range members {
		modes[m.TLS.Mode]++
	}
	var parts []string
	for _, mode := range slices.Sorted(maps.Keys(modes)) {
		parts = append(parts, fmt.Sprintf("%s on %d", output.Printable(mode), modes[mode]))
	}
	text := fmt.Sprintf("\nTLS: %s of %s; %s\n", strings.Join(parts, ", "), output.Plural(len(all), "member"), firstExpiry(members, time.Now()))
	if modes["prefer"] > 0 {
		text += p.Warn.Sprint(`TLS: the mode "prefer" still accepts unencrypted connections; `+describePlaintextClients(members, time.Now())) + "\n"
	}
	return text + renderCARotation(members, len(all))
}

// firstExpiry names the node or HTTP certificate that expires first. It includes the time of day if the expiry is near.
func firstExpiry(members []client.Member, now time.Time) string {
	what, name, first := "certificate", members[0].Name, members[0].TLS.Expires
	for _, m := range members {
		if m.TLS.Expires.Before(first) {
			what, name, first = "certificate", m.Name, m.TLS.Expires
		}
		if end := m.TLS.HTTPExpires; !end.IsZero() && end.Before(first) {
			what, name, first = "HTTP certificate", m.Name, end
		}
	}
	date := first.UTC().Format(time.DateOnly)
	if first.Sub(now).Abs() < 48*time.Hour {
		date = certs.Date(first)
	}
	return fmt.Sprintf("the %s of %s expires first, on %s", what, output.Printable(name), date)
}

// describePlaintextClients lists the hosts that have recently connected to any member without TLS.
func describePlaintextClients(members []client.Member, now time.Time) string {
	last := map[string]time.Time{}
	for _, m := range members {
		for host, at := range m.TLS.PlainClients {
			if at.After(last[host]) {
				last[host] = at
			}
		}
	}
	if len(last) == 0 {
		return "no client has connected without TLS in the last 10 minutes"
	}
	var hosts []string
	for _, host := range slices.Sorted(maps.Keys(last)) {
		hosts = append(hosts, fmt.Sprintf("%s (%s ago)", output.Printable(host), max(0, now.Sub(last[host])).Truncate(time.Second)))
	}
	if len(hosts) > maxFindings {
		hosts = append(hosts[:maxFindings], "and more; use --json to see all")
	}
	return "clients without TLS: " + strings.Join(hosts, ", ")
}

// renderCARotation describes, for each CA, how many members trust it and how many have a
// certificate from it. It returns "" unless the members trust several CAs. all is the total number
// of members.
func renderCARotation(members []client.Member, all int) (text string) {
	trusted, signed := map[string]int{}, map[string]int{}
	for _, m := range members {
		signed[m.TLS.Issuer]++
		for _, name := range m.TLS.Trusts {
			trusted[name]++
		}
	}
	if len(trusted) < 2 {
		return ""
	}
	for _, name := range slices.Sorted(maps.Keys(trusted)) {
		text += fmt.Sprintf("TLS: the CA %q is trusted by %d of %s, and signed the certificates of %d\n",
			name, trusted[name], output.Plural(all, "member"), signed[name])
	}
	return text
}
