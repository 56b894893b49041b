package httpserver

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestInterpretTCPInfo(t *testing.T) {
	for state, want := range map[uint8]socketState{
		unix.BPF_TCP_ESTABLISHED: {},
		unix.BPF_TCP_CLOSE_WAIT:  {dataAt: atMillisecond(100), closedAt: atMillisecond(700)},
		unix.BPF_TCP_CLOSE:       {dataAt: atMillisecond(100), closedAt: atMillisecond(1000)},
	} {
		info := &unix.TCPInfo{State: state, Last_data_recv: 900, Last_ack_recv: 300}
		if got := interpretTCPInfo(info, atMillisecond(1000)); got != want {
			t.Errorf("the TCP state %d gives %+v, want %+v", state, got, want)
		}
	}
}
