package clustertest

import (
	"net/http"
	"strings"
	"testing"

	"cartwheel/internal/testkit/nodetest"
)

func deepDocument(term string) string {
	return `{"f":"` + term + `","z":` + strings.Repeat("[", 10_000) + strings.Repeat("]", 10_000) + `}`
}

func TestDeeplyNestedValuesAreIndexed(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(3)[0]
		m.Put("early", deepDocument("x"))
		m.SetProps(http.StatusNoContent, "b", `{"indexes":{"f_bin":"/f"}}`)
		m.Want(http.StatusNoContent, "PUT", "/buckets/b/keys/json", deepDocument("x"), nodetest.AsJSON...)
		m.Want(http.StatusNoContent, "PUT", "/buckets/b/keys/text", deepDocument("x"), "Content-Type", "text/plain")
		m.WantKeys("/buckets/b/index/f_bin/x", "early json text")

		broken := m.Want(http.StatusBadRequest, "PUT", "/buckets/b/keys/broken", deepDocument("x")+"}", nodetest.AsJSON...)
		nodetest.WantContains(t, broken, "expected the end of the body")
	})
}
