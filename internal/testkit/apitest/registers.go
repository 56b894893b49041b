package apitest

import (
	"context"
	"net/http"
	"testing"

	"cartwheel/httpapi"
	"cartwheel/internal/data/props"
	"cartwheel/internal/testkit/fakecluster"
	"cartwheel/ring"
)

// RegisterAPI is an API that serves linearizable keys.
type RegisterAPI struct {
	*API
	*fakecluster.Registers
	Cluster *Cluster
}

// NewRegisterAPI returns an API whose built-in consistent type does not exist yet. The test fails if a request reaches the
// quorum coordinator.
func NewRegisterAPI(t *testing.T) *RegisterAPI {
	c := NewCluster(t)
	f := &RegisterAPI{API: c.NewAPI(t), Cluster: c, Registers: fakecluster.NewRegisters()}
	f.API.Reconfigure(t, f.Configure)
	t.Cleanup(func() {
		if n := len(c.Gets) + len(c.Puts) + len(c.Deletes); n > 0 {
			t.Errorf("%d requests reached the quorum coordinator", n)
		}
	})
	return f
}

// Configure makes an API use these registers.
func (f *RegisterAPI) Configure(cfg *httpapi.Config) {
	cfg.Linearizable = f
	cfg.CreateBuiltInType = func(context.Context, string) error {
		f.ListType(true)
		return nil
	}
}

// ListType adds the built-in consistent type to the cluster. Unless open is true, the type is still being created.
func (f *RegisterAPI) ListType(open bool) {
	f.Cluster.Table.SetConsistentTypes([]ring.ConsistentType{{Name: props.BuiltInConsistentType, N: 3, Open: open}})
}

// Write sends a request with a text value.
func (f *RegisterAPI) Write(method, target, value string, headers ...string) *http.Response {
	return Do(f, method, target, value, append([]string{"Content-Type", "text/plain"}, headers...)...)
}
