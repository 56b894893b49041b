package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"cartwheel/client"
)

// renderTLS says what the members enforce, when a certificate ends, and which clients still come without TLS.
func renderTLS(all []client.Member, p palette) string {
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
		parts = append(parts, fmt.Sprintf("%s on %d", printable(mode), modes[mode]))
	}
	first := slices.MinFunc(members, func(a, b client.Member) int { return a.TLS.Expires.Compare(b.TLS.Expires) })
	text := fmt.Sprintf("\nTLS: %s of %s; the certificate of %s expires first, on %s\n",
		strings.Join(parts, ", "), plural(len(all), "member"), printable(first.Name), first.TLS.Expires.UTC().Format(time.DateOnly))
	if modes["prefer"] > 0 {
		text += p.warn.Sprint(`TLS: the mode "prefer" still accepts unencrypted connections; `+plainClients(members, time.Now())) + "\n"
	}
	return text + authorityLines(members, len(all))
}

func plainClients(members []client.Member, now time.Time) string {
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
		hosts = append(hosts, fmt.Sprintf("%s (%s ago)", printable(host), max(0, now.Sub(last[host])).Truncate(time.Second)))
	}
	if len(hosts) > maxFindings {
		hosts = append(hosts[:maxFindings], "and more; use --json to see all")
	}
	return "clients without TLS: " + strings.Join(hosts, ", ")
}

// authorityLines shows how far a change of the authority is. With one authority it says nothing.
func authorityLines(members []client.Member, all int) (text string) {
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
		text += fmt.Sprintf("TLS: the CA %q is trusted by %d of %s, and signed the certificates of %d\n", name, trusted[name], plural(all, "member"), signed[name])
	}
	return text
}
