package transport

import (
	"io"
	"slices"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/memnet"
)

// absenceLog collects the calls of Config.OnReturn.
type absenceLog struct {
	mu       sync.Mutex
	absences []Absence
}

func (l *absenceLog) use(c *Config) {
	c.OnReturn = func(_ string, absence Absence) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.absences = append(l.absences, absence)
	}
}

func (l *absenceLog) want(t *testing.T, want ...Absence) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Equal(l.absences, want) {
		t.Errorf("the absences are %v, want %v", l.absences, want)
	}
}

// resetConn ends the current connection to addr, as if the other end had closed it.
func resetConn(t *Transport, addr string) {
	t.mu.RLock()
	p := t.mu.peers[addr]
	t.mu.RUnlock()

	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.cur.kill(io.EOF)
}

func TestReturnOfAMemberIsReported(t *testing.T) {
	cutFor := func(length time.Duration) func(testEnv, *Transport, *Transport) {
		return func(w testEnv, _, _ *Transport) {
			w.net.Partition([]string{"n1"}, []string{"n2"})
			time.Sleep(length)
			w.net.HealAll()
		}
	}
	restartWith := func(change func(*Config)) func(testEnv, *Transport, *Transport) {
		return func(w testEnv, _, n2 *Transport) {
			if err := n2.Close(); err != nil {
				w.Fatal(err)
			}
			time.Sleep(5 * time.Second)
			w.startNode("n2", change)
		}
	}
	// A node accepts connections before it has loaded its ring, and with it the cluster's UUID.
	restartSlowly := func(w testEnv, _, n2 *Transport) {
		if err := n2.Close(); err != nil {
			w.Fatal(err)
		}
		n2 = w.startNode("n2", func(c *Config) { c.Cluster = "" })
		time.Sleep(10 * time.Second)
		n2.SetCluster("c")
	}
	reset := func(_ testEnv, n1, _ *Transport) { resetConn(n1, "n2:8099") }

	for name, test := range map[string]struct {
		event func(w testEnv, n1, n2 *Transport)
		want  []Absence
	}{
		"a cut within the heartbeats": {cutFor(500 * time.Millisecond), nil},
		"a cut without a failed dial": {cutFor(3 * time.Second), []Absence{Flapped}},
		"a long cut":                  {cutFor(time.Minute), []Absence{Flapped}},
		"a restart":                   {restartWith(func(*Config) {}), []Absence{Restarted}},
		"a slow restart":              {restartSlowly, []Absence{Restarted}},
		"another node":                {restartWith(func(c *Config) { c.Node = "other" }), nil},
		"another cluster":             {restartWith(func(c *Config) { c.Cluster = "other" }), nil},
		"another advertised address":  {restartWith(func(c *Config) { c.Advertise = "other:8099" }), nil},
		"a reset connection":          {reset, nil},
	} {
		t.Run(name, func(t *testing.T) {
			runWithNetwork(t, memnet.Config{}, func(w testEnv) {
				var log absenceLog
				n1, n2 := w.startNode("n1", log.use), w.startNode("n2")
				w.mustEcho(n1, "n2:8099")
				time.Sleep(10 * time.Second) // A younger connection would count as a failed attempt.

				test.event(w, n1, n2)
				time.Sleep(time.Minute)

				log.want(t, test.want...)
				if n1.IsUnreachable("n2:8099") {
					t.Errorf("n1 has not connected again: %+v", n1.Stats())
				}
			})
		})
	}
}

// A firewall can reset a connection and reject new ones, so that no heartbeat is missed.
func TestFailedAttemptsCountAsAFlap(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		var log absenceLog
		var network lossyDials
		n1 := w.startNode("n1", log.use, network.use)
		w.startNode("n2")
		w.mustEcho(n1, "n2:8099")

		network.isLosing.Store(true)
		resetConn(n1, "n2:8099")
		time.Sleep(10 * time.Second)
		network.isLosing.Store(false)
		time.Sleep(time.Minute)

		log.want(t, Flapped)
	})
}
