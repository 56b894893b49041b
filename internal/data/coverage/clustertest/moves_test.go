package clustertest

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/ring"
)

func TestLocalFeedEndsWhenAMemberChangesItsZone(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, east, west := startPerZone(env, 2, 1, 2)
		cursor, live := newCursor(east[0], ""), west[0].OpenFeed("GET", "/buckets/b/changes")
		change(env, nodes, `{"zone":{"n4":"east"}}`)
		const reason = "n4 has moved into or out of the zone"
		nodetest.WantContains(t, east[0].Want(http.StatusGone, "GET", cursor, ""), reason)
		live.WantEnd(time.Minute, http.StatusGone, reason)
	})
}

// A cursor from the copying stage is too young to be refused after the next change, and sees the same zones as before.
func TestLocalFeedAcrossAChangeThatIsUndone(t *testing.T) {
	longtest.Heavy(t)
	for name, c := range map[string]struct{ do, undo string }{
		"a member visits the zone": {`{"zone":{"n4":"east"}}`, `{"zone":{"n4":"west"}}`},
		"N is briefly a total":     {`{"n":1,"force":true}`, `{"n_per_zone":1}`},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes, east, _ := startPerZone(env, 2, 1, 8)
				m := east[0]
				nodetest.PauseRepair(nodes, true)
				m.PostChange(http.StatusAccepted, c.do)
				env.Await("the copying stage", func() bool { return m.View().Ring.Stage() == ring.StageCopying })
				cursor := newCursor(m, "")
				nodetest.PauseRepair(nodes, false)
				env.AwaitSettled(nodes...)
				keys := nodetest.NumberedKeys("k", 24)
				for _, key := range keys {
					putIndexed(m, key)
				}
				change(env, nodes, c.undo)
				resp := m.Want(http.StatusOK, "GET", cursor, "")
				if missing := slices.DeleteFunc(keys, func(key string) bool { return strings.Contains(resp.Body, `"`+key+`"`) }); len(missing) > 0 {
					t.Errorf("the feed lacks the keys %q", missing)
				}
			})
		})
	}
}
