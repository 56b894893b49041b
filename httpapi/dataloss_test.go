package httpapi_test

import (
	"io"
	"strings"
	"testing"

	"cartwheel/httpapi"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/internal/server/auth"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/ring"
)

type fixedLosses struct {
	httpapi.DataLoss
	incident dataloss.Incident
}

func (l fixedLosses) Losses() []dataloss.Incident { return []dataloss.Incident{l.incident} }

func TestDataLossListsOnlyReadableKeys(t *testing.T) {
	const b, c = `"/types/t/buckets/b/keys/k%FF"`, `"/types/t/buckets/c/keys/k%FF"`
	g := NewAuthServer(t, auth.Require, 0)
	var losses fixedLosses
	for _, bucket := range []string{"b", "c"} {
		losses.incident.Keys = append(losses.incident.Keys, []byte(ring.Key{Type: "t", Bucket: bucket, Key: "k\xff"}.Name()))
	}
	g.API.Reconfigure(t, func(cfg *httpapi.Config) { cfg.DataLoss = losses })
	for token, want := range map[string]string{
		"read":  `"keys":[` + b + `,` + c + `]}`,
		"owner": `"keys":[` + b + `],"more_keys":true}`,
		"other": `"keys":[` + c + `],"more_keys":true}`,
	} {
		body, err := io.ReadAll(g.DoAs(token, "GET", "/cluster/data-loss", "").Body)
		if err != nil || !strings.Contains(string(body), want) {
			t.Errorf("the token %s gets %s (error: %v), want %s", token, body, err, want)
		}
	}
}
