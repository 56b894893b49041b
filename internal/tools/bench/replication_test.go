package bench

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"cartwheel/internal/testkit/rawhttp"
)

func TestConfigurationsWithNPerZone(t *testing.T) {
	cluster := zonedCluster(3, 4)
	cluster.N, cluster.PerZone = 3, true
	for matrix, want := range map[string]string{ // the last configuration, its replicas, and its overlap everywhere and in a zone
		"default":           "N=3 per zone default: 2 2 false true",
		"r=quorum,w=3":      "N=3 per zone R=2 W=3: 2 3 false true",
		"r=1,w=all":         "R=1 W=all: 1 6 true true",
		"r=1,w=each_quorum": "R=1 W=each_quorum: 1 4 false false",
		"r=2,w=each_quorum": "R=2 W=each_quorum: 2 4 true true",
		"zones":             "R=each_quorum W=each_quorum: 4 4 true true",
		"r=4":               "R=4 is above N=3 per zone",
		"n=6":               "N=6 cannot be measured",
	} {
		m, err := ParseMatrix(matrix)
		if err != nil {
			t.Fatal(err)
		}
		groups, err := Config{}.groupByBucket(m, "b", cluster)
		got := fmt.Sprint(err)
		for _, g := range groups {
			l := g.configurations[len(g.configurations)-1]
			r, w := effectiveQuorums(l, cluster)
			got = fmt.Sprint(ConfigurationName(l), ": ", r, w, quorumsOverlap(l, cluster), quorumsOverlapInZone(l))
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", matrix, got, want)
		}
	}
	cluster.N = 4
	if err := checkNPerZone(4, cluster); err == nil {
		t.Error("a zone of three members was accepted for N=4")
	}
}

func TestChangeOfNInvalidatesAMeasurement(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for body, valid := range map[string]bool{ // the response of both /cluster and /cluster/change
			`{"n":3,"settled":true}`: true, `{"n":3}`: true,
			`{"n":5,"settled":true}`: false, `{"n":3,"per_zone":true}`: false, `{"n":3,"replication":{"n":5}}`: false,
		} {
			url := serve(t, rawhttp.AsNode(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) }))
			if err := (Config{Targets: []string{url}, dial: dial}).checkNUnchanged(t.Context(), threeNodes); (err == nil) != valid {
				t.Errorf("%s: %v", body, err)
			}
		}
	})
}
