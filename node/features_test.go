package node

import (
	"testing"

	"cartwheel/internal/base/metric"
	"cartwheel/internal/base/worker"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/server/web"
)

// fullComponent implements every interface that install looks for.
type fullComponent struct{}

const testKind cluster.Kind = 250

func (fullComponent) RegisterRoutes(*web.Router) {}

func (fullComponent) Register(s *rpc.Server) { rpc.Raw(testKind, rpc.NoObjects).Handle(s, nil) }

func (fullComponent) Worker() worker.Worker {
	return worker.Worker{Name: "test", Metrics: func() []metric.Sample { return make([]metric.Sample, 1) }}
}

func (fullComponent) Metrics() []metric.Sample { return nil }

func TestInstallRegistersEverythingThatAComponentProvides(t *testing.T) {
	n := &Node{endpoints: rpc.NewServer(rpc.ServerConfig{})}
	n.install(fullComponent{})
	_, _, hasEndpoint := n.endpoints.Lookup(testKind)
	if f := &n.features; !hasEndpoint || len(f.routes) != 1 || len(f.workers.Metrics()) != 1 || len(f.metrics) != 1 {
		t.Errorf("endpoint registered: %v, features: %+v", hasEndpoint, f)
	}
}

func TestInstallRejectsAComponentThatProvidesNothing(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("install did not panic")
		}
	}()
	new(Node).install(struct{}{})
}
