package devcluster

import (
	"net"
	"testing"
)

func TestAutoRangeAvoidsEphemeralPorts(t *testing.T) {
	for _, r := range [][2]int{{32768, 60999}, {49152, 65535}, {1024, 60999}, {9005, 65535}, {11999, 65000}, {1024, 4999}} {
		first := autoRangeStart(r[0], r[1])
		last := first + autoPorts - 1
		if first < 1024 || last > 65535 || first%slotPorts != 0 || last >= r[0] && first <= r[1] {
			t.Errorf("with the ephemeral ports %v, the range is %d to %d", r, first, last)
		}
	}
}

// No node listens in this test, so only the reservation keeps the clusters apart, as it does while a node is down.
func TestReservationsDoNotOverlap(t *testing.T) {
	first, err := reservePorts(autoRangeStart(ephemeralPorts()), 3)
	if err != nil {
		t.Fatal(err)
	}
	defer first.release()
	for slot := range 3 {
		second := &reservation{port: first.port + slot*slotPorts}
		if err := second.extend(1); err == nil {
			t.Errorf("slot %d was reserved twice", slot)
		}
		second.release()
	}
}

func TestReservationSkipsPortsInUse(t *testing.T) {
	r, err := reservePorts(autoRangeStart(ephemeralPorts()), 1)
	if err != nil {
		t.Fatal(err)
	}
	defer r.release()
	gossip, err := net.ListenPacket("udp", loopback(r.port+1))
	if err != nil {
		t.Fatal(err)
	}
	defer gossip.Close()
	r.release()
	if err := r.extend(1); err == nil {
		t.Error("a slot was reserved although its UDP port is in use")
	}
}
