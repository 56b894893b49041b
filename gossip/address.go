package gossip

import (
	"context"
	"fmt"
	"net"
	"net/netip"
)

// Resolve returns the IP address and port of a host:port, IPv4 before IPv6.
func Resolve(ctx context.Context, addr string) (netip.AddrPort, error) {
	host, service, err := net.SplitHostPort(addr)
	if err != nil {
		return netip.AddrPort{}, err
	}
	port, err := net.DefaultResolver.LookupPort(ctx, "tcp", service)
	if err != nil {
		return netip.AddrPort{}, err
	}
	var ips []netip.Addr
	if ip, err := netip.ParseAddr(host); err == nil {
		ips = []netip.Addr{ip}
	} else if host != "" {
		if ips, err = net.DefaultResolver.LookupNetIP(ctx, "ip", host); err != nil {
			return netip.AddrPort{}, err
		}
	}
	var found netip.Addr
	for _, ip := range ips {
		// Unmap makes 10.0.0.1 of ::ffff:10.0.0.1, which is IPv4 as well.
		if ip = ip.Unmap(); !found.IsValid() || ip.Is4() && !found.Is4() {
			found = ip
		}
	}
	if !found.IsValid() || found.IsUnspecified() || port == 0 {
		return netip.AddrPort{}, fmt.Errorf("the address must have a host and port that other nodes can reach, got %q", addr)
	}
	return netip.AddrPortFrom(found, uint16(port)), nil
}
