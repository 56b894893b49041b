package hostaddr

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
)

// addressesOfFailedQueries returns the known addresses of host that the system's resolver has not
// found only because a query has failed.
//
// The resolver sends one query for IPv4 and one for IPv6. If one fails, it may return the other's
// addresses without an error, or the other's "no such host". A family that has disappeared is
// therefore queried again by itself. StrictErrors on the first lookup would not do: it ignores a
// REFUSED response, and would never follow a move if the server fails all queries for IPv6.
func addressesOfFailedQueries(ctx context.Context, host string, known, found []netip.Addr) []netip.Addr {
	var kept []netip.Addr
	for _, family := range []string{"ip4", "ip6"} {
		previous := filterByFamily(known, family)
		hasDisappeared := len(previous) > 0 && len(filterByFamily(found, family)) == 0
		if hasDisappeared {
			kept = append(kept, recheckFamily(ctx, host, family, previous)...)
		}
	}
	return kept
}

// recheckFamily queries one family of host, and returns the previous addresses that may still be
// valid. It adds none, because the query can reach a different host in a later search domain.
func recheckFamily(ctx context.Context, host, family string, previous []netip.Addr) []netip.Addr {
	// Without StrictErrors, "no such host" from another search domain would hide a timeout or
	// SERVFAIL. It still hides REFUSED, which Go does not treat as temporary.
	resolver := net.Resolver{StrictErrors: true, PreferGo: net.DefaultResolver.PreferGo, Dial: net.DefaultResolver.Dial}
	current, err := resolver.LookupNetIP(ctx, family, host)

	// If the hosts file lists only the other family, the error is a *net.AddrError.
	dnsErr, isDNSError := errors.AsType[*net.DNSError](err)
	if isDNSError && !dnsErr.IsNotFound {
		return previous
	}

	current = filterByFamily(current, family)
	return slices.DeleteFunc(current, func(ip netip.Addr) bool { return !slices.Contains(previous, ip) })
}

// filterByFamily returns the addresses of the family "ip4" or "ip6", unmapped and in a new slice.
func filterByFamily(ips []netip.Addr, family string) []netip.Addr {
	wantsIPv4 := family == "ip4"

	var matches []netip.Addr
	for _, ip := range ips {
		ip = ip.Unmap()
		if ip.Is4() == wantsIPv4 {
			matches = append(matches, ip)
		}
	}
	return matches
}
