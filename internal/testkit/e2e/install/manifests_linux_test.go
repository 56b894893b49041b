package install

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"cartwheel/internal/testkit/e2e"
)

func readManifest(t *testing.T, name string, into any) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(lab.ReadFile(t, "deploy/"+name)), into); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}

// TestInstallComposeWithoutEngine runs the manual's commands except for the Docker commands, and
// then starts the containers of the compose file without Docker.
func TestInstallComposeWithoutEngine(t *testing.T) {
	t.Parallel()
	var compose struct {
		Services map[string]struct {
			Command, Volumes []string
			Environment      map[string]string
		}
	}
	readManifest(t, "compose.yaml", &compose)
	var containers []container
	for name, service := range compose.Services {
		if strings.Index(service.Volumes[0], ":") == 1 {
			t.Errorf("compose would mistake %s for a Windows path", service.Volumes[0])
		}
		c := container{host: name, args: service.Command, mounts: service.Volumes}
		for variable, value := range service.Environment {
			c.env = append(c.env, variable+"="+value)
		}
		containers = append(containers, c)
	}
	dir := t.TempDir()
	_, s := parseSection(t, containersPage, "Docker Compose")
	runBash(t, dir, s.Script("mkdir deploy; docker() { :; }\n"))
	checkContainerCluster(t, filepath.Join(dir, "deploy"), "127.0.0.1", containers)
}

// TestInstallComposeWithDocker uses its own project name, image and ports, so that it does not
// disturb the user's containers.
func TestInstallComposeWithDocker(t *testing.T) {
	skipUnlessTestInstall(t)
	t.Parallel()
	if err := exec.Command("sh", "-c", "docker compose version && docker info").Run(); err != nil {
		t.Skipf("the image and the compose file need a Docker engine with compose: %v", err)
	}
	dir, port := newGitRepo(t, "."), lab.AllocatePorts(t, 0, 10, 20)
	prelude := fmt.Sprintf("port=%d; export {COMPOSE_PROJECT_NAME,IMAGE}=cartwheel-e2e-$port\n", port)
	t.Cleanup(func() { runBash(t, dir, prelude+"cd deploy; docker compose down --volumes --rmi all") })
	_, s := parseSection(t, containersPage, "Docker Compose")
	runBash(t, dir, s.Script(prelude+`make image ENGINE=docker
		sed -i "s/cartwheel:local/$IMAGE/" deploy/compose.yaml
		for i in 0 10 20; do sed -i "s/:$((8098 + i)):/:$((port + i)):/" deploy/compose.yaml; done
	`)+`export CARTWHEEL_ENDPOINT=https://127.0.0.1:$port CARTWHEEL_CA=secrets/ca/ca.crt CARTWHEEL_TOKEN_FILE=secrets/admin.token
		retry() { for _ in {1..120}; do "$@" && return; sleep 1; done; docker compose logs; false; }
		retry cartwheel put carts anna milk --request-id $(printf %032d 1)
		docker compose down; docker compose up -d
		[[ $(retry cartwheel get carts anna) == milk ]]`)
}

// TestInstallMemoryLimits checks that each node has a memory limit. Without one, each node plans to use half of the machine.
func TestInstallMemoryLimits(t *testing.T) {
	t.Parallel()
	var compose struct {
		Services map[string]struct {
			Limit string `yaml:"mem_limit"`
		}
	}
	readManifest(t, "compose.yaml", &compose)
	for name, service := range compose.Services {
		if service.Limit == "" {
			t.Errorf("the service %s has no memory limit", name)
		}
	}
	var set statefulSet
	readManifest(t, "kubernetes/statefulset.yaml", &set)
	r := set.Spec.Template.Spec.Containers[0].Resources
	if limit, request := r.Limits["memory"], r.Requests["memory"]; limit == "" || limit != request {
		t.Errorf("the pods have the memory limit %q and request %q, want one amount for both", limit, request)
	}
}

func TestInstallRestarts(t *testing.T) {
	t.Parallel()
	var set statefulSet
	readManifest(t, "kubernetes/statefulset.yaml", &set)
	pod := set.Spec.Template.Spec.Containers[0]
	if pause := (pod.Readiness.Successes - 1) * pod.Readiness.Period; pause < 30 {
		t.Errorf("Kubernetes 1.33 would wait only %d s between the restarts of two pods", pause)
	}
	const setting = "CARTWHEEL_EXIT_ON_STORE_FAILURE"
	if !slices.ContainsFunc(pod.Env, func(v podVariable) bool { return v.Name == setting && v.Value == "true" }) {
		t.Error("a pod with a failed store would not be restarted")
	}
	unit, err := os.ReadFile(filepath.Join(lab.Root, "deploy", "cartwheel.service"))
	if err != nil || !strings.Contains(string(unit), "\nEnvironment="+setting+"=true\n") {
		t.Errorf("systemd would not restart a node with a failed store (%v)", err)
	}
}

// TestInstallPodsWithoutKubernetes creates the manual's secrets and ConfigMap, and runs the pods of the StatefulSet.
func TestInstallPodsWithoutKubernetes(t *testing.T) {
	t.Parallel()
	k := newFakeKubernetes(t)
	_, secrets := parseSection(t, containersPage, "Kubernetes")
	_, start := parseSection(t, containersPage, "Start the cluster")
	runBash(t, k.checkout, slices.Concat(secrets, start[:2]).Script(k.kubectlPrelude()))
	k.readManifests()
	k.projectSecrets()
	containers := make([]container, k.set.Spec.Replicas)
	for i := range containers {
		containers[i] = k.podContainer(i)
	}
	var probes []string
	node := k.set.Spec.Template.Spec.Containers[0]
	for _, probe := range []podProbe{node.Startup, node.Readiness, node.Liveness} {
		probes = append(probes, probe.Get.Scheme+"://"+e2e.NodeAddr(0)+":8098"+probe.Get.Path)
	}
	checkContainerCluster(t, k.dir, "cartwheel", containers, probes...)
}
