package socket

import (
	"context"
	"net"
)

// Dial is DialContext of a zero [net.Dialer], and then [Direct].
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	nc, err := new(net.Dialer).DialContext(ctx, network, address)
	return Direct(nc), err
}
