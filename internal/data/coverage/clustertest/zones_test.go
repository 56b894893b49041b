package clustertest

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
)

const (
	keysPath  = "/buckets/b/keys?keys=true"
	queryPath = "/buckets/b/index/f_bin/t"
	feedPath  = "/buckets/b/changes?follow=false"
)

// Four of six owners would be enough for any majority write, but they can all lack a local write.
func TestScansFindALocalWriteOrFail(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartDataCentres([]string{"east", "west"})
		m := nodes[5]
		m.SetProps(http.StatusNoContent, "global", `{"n_val":6}`)
		cursor := nodetest.LastCursor(t, m.Want(http.StatusOK, "POST", feedPath, "").Body)
		env.PutOnFirstTwo(nodes, "k")

		const reason = "may exist only in zone east"
		for _, path := range []string{keysPath, queryPath, "/buckets?buckets=true"} {
			m.Want(http.StatusServiceUnavailable, "GET", path, "")
		}
		nodetest.WantContains(t, m.Want(http.StatusOK, "GET", queryPath+"?partial=true", ""), reason)
		nodetest.WantContains(t, m.Want(http.StatusOK, "GET", "/buckets/b/index/$bucket/b?partial=true", ""), reason)
		for _, query := range []string{"", "&bucket=b"} {
			nodetest.WantContains(t, m.Want(http.StatusServiceUnavailable, "GET", "/backup?partition=0"+query, ""), reason)
		}
		m.Want(http.StatusServiceUnavailable, "GET", feedPath+"&since="+cursor, "")
		for _, path := range []string{"/buckets/global/keys?keys=true", "/buckets/global/index/f_bin/t", "/backup?partition=0&bucket=global"} {
			m.Want(http.StatusOK, "GET", path, "")
		}
		if warning := m.Want(http.StatusOK, "GET", "/backup?bucket=global", "").Header.Get("X-Cartwheel-Warning"); !strings.Contains(warning, `zone "east"`) {
			t.Errorf("the backup has the warning %q", warning)
		}

		// Now only one of the five members that are up has the write.
		m.Want(http.StatusNotFound, "GET", "/buckets/b/keys/k", "")
		nodes[0].Stop()
		nodetest.PauseRepair(nodes[1:], true)
		env.Net.HealAll()
		env.AwaitUp(nodes[1:]...)
		env.AwaitDown(nodes[1:], nodes[0])
		for range nodes { // Successive queries prefer different members.
			m.WantKeys(queryPath, "k")
		}
		m.WantKeys(keysPath, "k")
		dir, _ := m.BackUp("backup", "")
		if saved := nodetest.SavedKeys(t, dir); !slices.Equal(saved, []string{"k"}) {
			t.Errorf("the backup has the keys %q", saved)
		}
		if !m.LocalObject("k").Missing() {
			t.Error("the write has spread, so the scans prove nothing")
		}
		nodetest.WantContains(t, m.Want(http.StatusOK, "GET", feedPath+"&since="+cursor, ""), `"key":"k","status":200`)
	})
}

func TestFeedStartsWithKeysThatOnlyOneZoneHas(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartDataCentres([]string{"east", "west"})
		nodetest.PauseRepair(nodes, true)
		keys := nodetest.NumberedKeys("k", 12)
		for _, m := range nodes[:2] { // The only owners with the keys are slow, so the other four form the first majority.
			env.Net.SetLink(m.Host(), nodes[5].Host(), memnet.Link{Delay: 300 * time.Millisecond})
			for _, key := range keys {
				m.MergeLocally(key, "", nodetest.NewObject(1, 1, false))
			}
		}
		resp := nodes[5].Want(http.StatusOK, "POST", feedPath+"&since=all", "")
		for _, key := range keys {
			nodetest.WantContains(t, resp, `"key":"`+key+`","status":200`)
		}
	})
}
