package batch_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"cartwheel/httpapi"
	"cartwheel/internal/server/auth"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// interruptedReads is a coordinator that calls interrupt while it reads several keys together.
type interruptedReads struct {
	*Cluster
	interrupt func()
}

func (c interruptedReads) GetAgreed(_ context.Context, keys []ring.Key, _ quorum.Options) []*quorum.GetResult {
	c.interrupt()
	return make([]*quorum.GetResult, len(keys))
}

// The gets of other nodes' keys start before the first window. A batch that ends before that window must still finish them.
func TestRevokedBatchFinishesItsLeadingGets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := NewAuthServer(t, auth.Require, 0)
		gate := server.API.Config.Access
		revoke := func() {
			synctest.Wait() // The other gets have their results, or wait for memory.
			settings := gate.Policy().Settings
			if err := errors.Join(auth.Remove(settings.Tokens, "write"), gate.Reload(settings)); err != nil {
				t.Error(err)
			}
		}

		server.API.Reconfigure(t, func(cfg *httpapi.Config) {
			cfg.Coordinator = interruptedReads{server.Cluster, revoke}
			cfg.OwnerAddress = func(name string) string {
				if strings.Contains(name, "remote") {
					return "owner:8098"
				}
				return ""
			}
		})
		budget := &server.API.Router.ResponseBudget

		var lines string
		for _, key := range []string{"local1", "local2", "remote1", "remote2"} {
			put := server.DoAs("write", "PUT", "/buckets/b/keys/"+key, strings.Repeat("v", 200<<10), "Content-Type", "text/plain")
			WantResponse(t, put, http.StatusNoContent, "")
			lines += `{"op":"get","key":"` + key + `"}` + "\n"
		}

		defer func() {
			if aborted := recover(); aborted != http.ErrAbortHandler {
				t.Errorf("the batch has ended with %v", aborted)
			}
			if used := budget.Used(); used != 0 {
				t.Errorf("%d bytes of the response budget remain reserved", used)
			}
		}()
		server.DoAs("write", "POST", BatchPath, lines, "Content-Type", "application/x-ndjson")
	})
}
