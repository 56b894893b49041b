package devcluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
)

const (
	// slotPorts is the distance between the ports of two consecutive nodes.
	slotPorts = 10
	// autoPorts is the size of the range from which Run chooses ports.
	autoPorts = 2000
	// preferredAutoPort starts that range. The range ends below the ports that the end-to-end tests allocate.
	preferredAutoPort = 10000
)

// autoRangeStart returns the first of autoPorts consecutive ports outside the kernel's ephemeral
// range from low to high. If there are no such ports, no choice is safe, and it returns
// preferredAutoPort.
func autoRangeStart(low, high int) int {
	const lowest, highest = 1030, 65530 // the unprivileged ports, rounded to whole slots
	switch {
	case low >= preferredAutoPort+autoPorts || high < preferredAutoPort:
		return preferredAutoPort
	case high < highest-autoPorts:
		return highest - autoPorts
	case low >= lowest+autoPorts:
		return low/slotPorts*slotPorts - autoPorts
	}
	return preferredAutoPort
}

// ephemeralPorts returns the range from which the kernel takes the ports of outgoing connections. Without /proc it
// returns a range that covers the defaults of Linux and macOS.
func ephemeralPorts() (low, high int) {
	if text, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range"); err == nil {
		if _, err := fmt.Sscan(string(text), &low, &high); err == nil {
			return low, high
		}
	}
	return 32768, 65535
}

// reservation keeps other clusters on this machine away from the ports of one cluster. Checking that a port is free is
// not enough, because a port is also free before its node starts and while the node is down.
//
// Each node has a slot of ten ports. A cluster reserves a slot by listening on the slot's port at ControlOffset, which no
// node uses. The listener of the first slot also serves the control API.
type reservation struct {
	port      int // the first port of the first slot
	listeners []net.Listener
}

// reservePorts reserves a block of slotPorts ports (a slot) for each node. The slots are
// consecutive, and lie at a random position among the autoPorts ports from start. The caller must
// release the reservation.
func reservePorts(start, nodes int) (*reservation, error) {
	err := errors.New("the range is too small")
	for _, slot := range rand.Perm(max(autoPorts/slotPorts-nodes+1, 0)) {
		r := &reservation{port: start + slot*slotPorts}
		if err = r.extend(nodes); err == nil {
			return r, nil
		}
		r.release()
	}
	return nil, fmt.Errorf("find free ports for %d nodes between %d and %d: %w", nodes, start, start+autoPorts-1, err)
}

// extend reserves further slots until there is one for each of the given number of nodes. It fails
// if a port of a new slot is in use.
func (r *reservation) extend(nodes int) error {
	for len(r.listeners) < nodes {
		first := r.port + len(r.listeners)*slotPorts
		l, err := net.Listen("tcp", loopback(first+ControlOffset))
		if err != nil {
			return err
		}
		// Only the holder of a slot probes it, so that a probe never takes a port away from another cluster's node.
		if err := probeSlot(first); err != nil {
			return errors.Join(err, l.Close())
		}
		r.listeners = append(r.listeners, l)
	}
	return nil
}

// probeSlot checks that a node could open its HTTP port, and its peer port for both TCP and UDP.
func probeSlot(first int) error {
	for _, port := range []int{first, first + 1} {
		l, err := net.Listen("tcp", loopback(port))
		if err != nil {
			return err
		}
		if err := l.Close(); err != nil {
			return err
		}
	}
	packets, err := net.ListenPacket("udp", loopback(first+1))
	if err != nil {
		return err
	}
	return packets.Close()
}

func (r *reservation) release() {
	for _, l := range r.listeners {
		_ = l.Close() // the control server may have closed the first one already
	}
	r.listeners = nil
}

// loopback returns the address "127.0.0.1:port".
func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
