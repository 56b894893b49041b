package client_test

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
)

func TestCluster(t *testing.T) {
	answer := `{"cluster":"c","node":"n1","ready":true,"members":[{"name":"n1","alive":true,"share":0.5}],"news":[1],
		"repair":{"hints_pending":7,"hints":[{"owner":"n2","count":7}]},"verdict":{"state":"mending","findings":[{"member":"n2"}]}}`
	c := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/cluster" {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = io.WriteString(w, answer)
	})
	got, err := c.Cluster(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if got.ID != "c" || !got.Ready || !got.Members[0].Alive || got.Repair.Hints[0].Count != 7 || got.Verdict.Findings[0].Member != "n2" || string(got.Raw) != answer {
		t.Errorf("%+v", got)
	}
	answer = `{"cluster":"c","members":[]}`
	if got, err = c.Cluster(t.Context()); err != nil || got.Verdict != nil {
		t.Errorf("an older node: %+v, %v", got, err)
	}
	answer = `{"members":1}`
	if _, err = c.Cluster(t.Context()); err == nil || !strings.Contains(err.Error(), "decode the response from /cluster") {
		t.Errorf("another answer: %v", err)
	}
}

// clusterOnNodes holds the types against what nodes really answer.
func clusterOnNodes(t *testing.T, c *client.Client) {
	var v *client.Cluster
	dead := func(m client.Member) bool { return !m.Alive }
	for range 600 { // at first the nodes have not yet heard of each other
		var err error
		v, err = c.Cluster(t.Context())
		must(t, "cluster", err)
		if !slices.ContainsFunc(v.Members, dead) {
			break
		}
		time.Sleep(100 * time.Millisecond) // sleep-ok: in the bubble of withNodes
	}
	if !v.Ready || v.ID == "" || v.RingVersion == 0 || v.Partitions != 16 || v.N != 3 || v.Durability != "fsync" || v.Cores == 0 || v.Verdict == nil || v.Verdict.Text == "" || len(v.Members) != 3 {
		t.Fatalf("%s", v.Raw)
	}
	for _, m := range v.Members {
		if m.Name == "" || m.UUID == "" || m.Status != "member" || dead(m) || m.Storage != "ok" || m.Calls != "ok" || m.HTTP == "" || m.Partitions != 16 || m.Share < 0.3 {
			t.Errorf("%+v", m)
		}
	}
	if len(v.Repair.Verified) != 2 || v.Repair.Verified[0].Partitions != 16 {
		t.Errorf("%+v", v.Repair)
	}
}
