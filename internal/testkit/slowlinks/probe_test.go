package slowlinks

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"cartwheel/internal/testkit/memnet"
)

// A link that carries only large values is probed for its round trip. The probe can time out behind
// those values, but a member that keeps sending is not unresponsive.
func TestBusyLinkDoesNotMakeMemberUnresponsive(t *testing.T) {
	runCluster(t, plainKey, func(t *testing.T, c *cluster) {
		sender := c.owners[0]
		for _, peer := range c.nodes[1:] {
			c.Net.SetLink(sender.Host(), peer.Host(), memnet.Link{Delay: 250 * time.Millisecond})
			c.Net.SetLink(peer.Host(), sender.Host(), memnet.Link{Delay: 250 * time.Millisecond})
		}
		time.Sleep(time.Minute) // The nodes learn their distances.

		for i := range 8 {
			if key := fmt.Sprint("k", i); sender.Owns(key) {
				c.want(http.StatusNoContent, sender, "PUT", "/v1/buckets/b/keys/"+key+"?w=1&dw=1", copiedValue[:1_000_000])
			}
		}

		for start := time.Now(); time.Since(start) < 30*time.Second; time.Sleep(100 * time.Millisecond) {
			for _, member := range sender.Monitor.Status().Members {
				if member.Silent {
					t.Fatalf("%s is reported as unresponsive after %v of virtual time", member.Peer, time.Since(start))
				}
			}
		}
	})
}
