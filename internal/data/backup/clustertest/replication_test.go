package clustertest

import (
	"net/http"
	"strings"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

func TestRestoreIntoAClusterWithAnotherN(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		source := env.StartCluster(1, nodetest.TwoPartitions, func(c *node.Config) { c.N = 3 })[0]
		source.SetProps(http.StatusNoContent, "b", `{"w":3,"r":3}`)
		source.SetType(http.StatusNoContent, "locks", `{"consistent":true}`)
		source.SetType(http.StatusNoContent, "wide", `{"n_val":5,"w":5}`)
		for bucket, props := range map[string]string{"own": `{"r":4}`, "narrow": `{"n_val":3}`} {
			source.Want(http.StatusNoContent, "PUT", "/types/wide/buckets/"+bucket+"/props", `{"props":`+props+`}`, "Content-Type", "application/json")
		}
		putAll(source, "v", lockKeys+"k")
		dir, _ := source.BackUp("backup", "")

		cfg := env.Config("spare", 9, 1)
		cfg.N, cfg.Partitions = 1, 2
		spare := env.Start(cfg)
		env.Await("the spare node", func() bool { return spare.Ready() == nil })
		for _, dryRun := range []bool{true, false} {
			notes := wantListed(t, spare, dir, dryRun, nil)
			for text, want := range map[string]int{"; 1 replaces r=3, w=3": 1, "; 1 replaces w=5": 1, " replaces ": 2, "follows N=1": 3} {
				if strings.Count(notes, text) != want {
					t.Errorf("dry run %v: the messages do not have %q %d times:\n%s", dryRun, text, want, notes)
				}
			}
		}
		for path, want := range map[string]string{
			"/types/consistent": `"n_val":1`, "/types/locks": `"n_val":1`, "/types/wide": `"n_val":5`, "/types/wide/buckets/own": `"r":4`,
		} {
			wantValue(t, spare, path+"/props", want)
		}
		putAll(spare, "w", plainKeys+"k", "/types/wide/buckets/narrow/keys/k")
		wantValue(t, spare, lockKeys+"k", "v")
	})
}
