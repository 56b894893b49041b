package clustertest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
)

const (
	largeZoneKey   = "/v1/buckets/b/keys/large"
	largeZoneBytes = 1_200_000 // Replicas withhold a value of this size.
)

// distantZones has two zones with three owners and one other node each.
type distantZones struct {
	*nodetest.Env
	east, west []*nodetest.Node
}

func startDistantZones(env *nodetest.Env) distantZones {
	east, west := startZones(env, 4)
	east[0].SetProps(204, "b", `{"max_value_bytes":8000000}`)
	forEachLink(east, west, func(from, to string) { env.Net.SetLink(from, to, memnet.Link{Delay: 30 * time.Millisecond}) })

	time.Sleep(time.Minute) // The nodes learn their distances.
	return distantZones{env, east, west}
}

// copiesBetween returns the traffic between the zones, in multiples of the large value.
func (z distantZones) copiesBetween() float64 {
	var sent int64
	forEachLink(z.east, z.west, func(from, to string) { sent += z.Net.BytesSent(from, to) })
	return float64(sent) / largeZoneBytes
}

func (z distantZones) wantValue(m *nodetest.Node, level, want string) {
	z.T.Helper()
	if got := m.Want(200, "GET", largeZoneKey+"?r="+level, "").Body; got != want {
		z.T.Errorf("%s read %d bytes of %.1q with r=%s, want %.1q", m.Config.Name, len(got), got, level, want)
	}
}

// If all replicas agree, only digests cross between the zones, whatever R is.
func TestLargeValueIsReadFromTheOwnZone(t *testing.T) {
	longtest.LeaveToCheck(t, "it is slow and concerns only performance")
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		z := startDistantZones(env)
		value := strings.Repeat("a", largeZoneBytes)
		z.east[0].Want(204, "PUT", largeZoneKey+"?w=all", value)

		for _, level := range []string{"one", "local_quorum", "quorum", "each_quorum", "all"} {
			for _, m := range slices.Concat(z.east, z.west) {
				before := z.copiesBetween()
				z.wantValue(m, level, value)

				time.Sleep(time.Second) // A further copy would have started.
				if copies := z.copiesBetween() - before; copies > 0.1 {
					t.Errorf("%s moved %.2f copies between the zones with r=%s", m.Config.Name, copies, level)
				}
			}
		}
	})
}

// A read whose quorum overlaps that of a write returns the new value, although the reader's own
// zone has an older large value that arrives much sooner.
func TestLargeReadWaitsForNewerValueOfOtherZone(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) {
		z := startDistantZones(env)
		older, newer := strings.Repeat("a", largeZoneBytes), strings.Repeat("b", largeZoneBytes)
		readers := env.InPreferenceOrder(z.east, "b", "k") // Only the last reader is no owner.

		for _, level := range []string{"each_quorum", "all"} {
			for _, m := range longtest.Sample(readers[2:], readers) {
				z.west[0].Want(204, "PUT", largeZoneKey+"?w=all", older)
				z.west[0].Want(204, "PUT", largeZoneKey+"?w=local_quorum", newer)

				z.wantValue(m, "local_quorum", older) // The new value is still on its way.
				z.wantValue(m, level, newer)
			}
		}
	})
}
