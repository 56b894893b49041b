package main

import (
	"encoding/json"
	"os"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	strict "sigs.k8s.io/json"
	"sigs.k8s.io/yaml"
)

// decodeManifest parses a manifest as strictly as an API server does: an unknown, wrongly
// capitalized or duplicate field is an error.
func decodeManifest[T any](t *testing.T, file, kind string) (object T) {
	t.Helper()
	data, err := os.ReadFile("../deploy/kubernetes/" + file)
	if err != nil {
		t.Fatal(err)
	}
	if data, err = yaml.YAMLToJSONStrict(data); err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	if mistakes, err := strict.UnmarshalStrict(data, &object); err != nil || len(mistakes) > 0 {
		t.Fatalf("%s: %v %v", file, mistakes, err)
	}
	var is meta.TypeMeta
	if err := json.Unmarshal(data, &is); err != nil || is.APIVersion+" "+is.Kind != kind {
		t.Fatalf("%s is %v, want %s: %v", file, is, kind, err)
	}
	return object
}

func TestKubernetesManifests(t *testing.T) {
	set := decodeManifest[apps.StatefulSet](t, "statefulset.yaml", "apps/v1 StatefulSet").Spec
	peers := decodeManifest[core.Service](t, "peers.yaml", "v1 Service")
	clients := decodeManifest[core.Service](t, "service.yaml", "v1 Service").Spec
	budget := decodeManifest[policy.PodDisruptionBudget](t, "budget.yaml", "policy/v1 PodDisruptionBudget").Spec
	decodeManifest[apps.StatefulSet](t, "cert-manager/statefulset.yaml", "apps/v1 StatefulSet")
	for _, selector := range []labels.Set{set.Selector.MatchLabels, peers.Spec.Selector, clients.Selector, budget.Selector.MatchLabels} {
		if !labels.Equals(selector, set.Template.Labels) {
			t.Errorf("%v does not select the pods", selector)
		}
	}
	for promise, kept := range map[string]bool{
		"pods start together":                   set.PodManagementPolicy == apps.ParallelPodManagement,
		"pods have names":                       set.ServiceName == peers.Name && peers.Spec.ClusterIP == core.ClusterIPNone,
		"pods find each other before the ring":  peers.Spec.PublishNotReadyAddresses,
		"clients reach only pods that serve":    !clients.PublishNotReadyAddresses,
		"evictions leave two of three replicas": budget.MaxUnavailable.IntValue() == 1,
		"volumes outlive the pods":              len(set.VolumeClaimTemplates) == 1 && set.PersistentVolumeClaimRetentionPolicy == nil,
	} {
		if !kept {
			t.Errorf("violated: %s", promise)
		}
	}
}
