package node

import (
	"fmt"
	"strings"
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

func (c fullComponent) Workers() []worker.Worker { return []worker.Worker{c.Worker()} }

func (fullComponent) Metrics() []metric.Sample { return nil }

func TestInstallRegistersEverythingThatAComponentProvides(t *testing.T) {
	n := &Node{endpoints: rpc.NewServer(rpc.ServerConfig{})}
	n.install(fullComponent{})
	_, _, hasEndpoint := n.endpoints.Lookup(testKind)
	if f := &n.features; !hasEndpoint || len(f.routes) != 1 || len(f.workers.Metrics()) != 2 || len(f.metrics) != 1 {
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

// Each of these components has one wrong method, which hides the correct method of fullComponent.
type (
	wrongRoutes   struct{ fullComponent }
	wrongRegister struct{ fullComponent }
	wrongWorker   struct{ fullComponent }
	wrongWorkers  struct{ fullComponent }
	wrongMetrics  struct{ fullComponent }
	pointerRoutes struct{ fullComponent }
)

func (wrongRoutes) RegisterRoutes(*web.Router) error { return nil }
func (wrongRegister) Register()                      {}
func (wrongWorker) Worker() *worker.Worker           { return nil }
func (wrongWorkers) Workers() worker.Worker          { return worker.Worker{} }
func (wrongMetrics) Metrics() metric.Sample          { return metric.Sample{} }
func (*pointerRoutes) RegisterRoutes(*web.Router)    {}

func TestInstallRejectsAMethodWithTheWrongSignature(t *testing.T) {
	for component, want := range map[any]string{
		&wrongRoutes{}:  "RegisterRoutes(*web.Router)",
		wrongRegister{}: "Register(*rpc.Server)",
		wrongWorker{}:   "Worker() worker.Worker",
		wrongWorkers{}:  "Workers() []worker.Worker",
		wrongMetrics{}:  "Metrics() []metric.Sample",
		pointerRoutes{}: "pass a pointer",
	} {
		t.Run(fmt.Sprintf("%T", component), func(t *testing.T) {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("install panicked with %s, want a message with %q", got, want)
				}
			}()
			n := &Node{endpoints: rpc.NewServer(rpc.ServerConfig{})}
			n.install(component)
		})
	}
}
