package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
)

// LimitBandwidth limits what node i sends to all other nodes together, and likewise what it receives from them. Clients are
// not limited. A packet is dropped if it would wait for more than 50 ms.
func (w *Network) LimitBandwidth(tb testing.TB, i, bitsPerSecond int) {
	tb.Helper()
	if _, err := exec.LookPath("tc"); err != nil {
		tb.Skip("this test needs the program tc")
	}

	// The class 1:0 bypasses the limit.
	const script = `qdisc add dev %[1]s root handle 1: htb default 1
class add dev %[1]s parent 1: classid 1:1 htb rate %[2]dbit burst 32k cburst 32k quantum 1514
qdisc add dev %[1]s parent 1:1 bfifo limit %[3]d
filter add dev %[1]s parent 1: protocol ip u32 match ip sport %[4]s 0xffff flowid 1:0
filter add dev %[1]s parent 1: protocol ip u32 match ip dport %[4]s 0xffff flowid 1:0
`
	queueBytes := bitsPerSecond / 8 / 20
	for namespace, device := range map[string]string{w.Namespace(i): "eth0", w.router: fmt.Sprintf("v%d", i+1)} {
		cmd := exec.Command("tc", "-netns", namespace, "-batch", "-")
		cmd.Stdin = strings.NewReader(fmt.Sprintf(script, device, bitsPerSecond, queueBytes, namespaceHTTPPort))
		if out, err := cmd.CombinedOutput(); err != nil {
			tb.Fatalf("limit the bandwidth of %s: %v: %s", device, err, out)
		}
	}
}
