package client_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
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
		t.Errorf("a malformed response: %v", err)
	}
}
