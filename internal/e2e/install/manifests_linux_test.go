package install

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"cartwheel/internal/e2e"
)

func readManifest(t *testing.T, name string, into any) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(lab.ReadFile(t, "deploy/"+name)), into); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}

// TestInstallComposeWithoutEngine runs the manual's commands but for those of Docker, and then what the compose file says.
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
			t.Errorf("compose takes %s for a path of Windows", service.Volumes[0])
		}
		c := container{host: name, args: service.Command, mounts: service.Volumes}
		for variable, value := range service.Environment {
			c.env = append(c.env, variable+"="+value)
		}
		containers = append(containers, c)
	}
	dir := t.TempDir()
	_, s := shownUnder(t, containersPage, "Docker Compose")
	bashIn(t, dir, s.Script("mkdir deploy; make() { :; }; docker() { :; }\n"))
	runContainers(t, filepath.Join(dir, "deploy"), "127.0.0.1", containers)
}

// TestInstallComposeByDocker has a project, an image and ports of its own, so that it leaves the user's alone.
func TestInstallComposeByDocker(t *testing.T) {
	t.Parallel()
	if err := exec.Command("sh", "-c", "docker compose version && docker info").Run(); err != nil {
		t.Skipf("the image and the compose file need a Docker engine with compose: %v", err)
	}
	dir, port := committedTree(t, "."), lab.Port(t, 0, 10, 20)
	own := fmt.Sprintf("port=%d; export {COMPOSE_PROJECT_NAME,IMAGE}=cartwheel-e2e-$port\n", port)
	t.Cleanup(func() { bashIn(t, dir, own+"cd deploy; docker compose down --volumes --rmi all") })
	_, s := shownUnder(t, containersPage, "Docker Compose")
	bashIn(t, dir, s.Script(own+`sed -i "s/cartwheel:local/$IMAGE/" deploy/compose.yaml
		for i in 0 10 20; do sed -i "s/:$((8098 + i)):/:$((port + i)):/" deploy/compose.yaml; done
	`)+`export CARTWHEEL_ENDPOINT=https://127.0.0.1:$port CARTWHEEL_CA=secrets/ca/ca.crt CARTWHEEL_TOKEN_FILE=secrets/admin.token
		retry() { for _ in {1..120}; do "$@" && return; sleep 1; done; docker compose logs; false; }
		retry cartwheel put carts anna milk --request-id $(printf %032d 1)
		docker compose down; docker compose up -d
		[[ $(retry cartwheel get carts anna) == milk ]]`)
}

type podProbe struct {
	Get struct{ Path, Scheme string } `yaml:"httpGet"`
}

// podSpec is the part of a pod that its process notices.
type podSpec struct {
	Security struct {
		Group string `yaml:"fsGroup"`
	} `yaml:"securityContext"`
	Containers [1]struct {
		Args      []string
		Startup   podProbe            `yaml:"startupProbe"`
		Readiness podProbe            `yaml:"readinessProbe"`
		Liveness  podProbe            `yaml:"livenessProbe"`
		Mounts    []map[string]string `yaml:"volumeMounts"`
	}
	Volumes [1]struct {
		Name      string
		Projected struct {
			Mode    string `yaml:"defaultMode"`
			Sources []struct {
				Secret struct {
					Name  string
					Items []struct{ Key, Path string }
				}
			}
		}
	}
}

// project makes the pods' volume of secrets, which are directories in dir.
func (p podSpec) project(t *testing.T, dir string) {
	t.Helper()
	volume := p.Volumes[0]
	for _, source := range volume.Projected.Sources {
		for _, item := range source.Secret.Items {
			bashIn(t, dir, `install -D "$@"`, "-m", volume.Projected.Mode, "-g", p.Security.Group,
				filepath.Join(source.Secret.Name, item.Key), filepath.Join(volume.Name, item.Path))
		}
	}
}

// TestInstallPodsWithoutKubernetes makes the manual's secrets, and runs what the stateful set says.
func TestInstallPodsWithoutKubernetes(t *testing.T) {
	t.Parallel()
	needPrivateRoot(t)
	var set struct {
		Metadata struct{ Name string }
		Spec     struct {
			Replicas int
			Service  string `yaml:"serviceName"`
			Template struct{ Spec podSpec }
		}
	}
	readManifest(t, "kubernetes/statefulset.yaml", &set)
	dir, spec := t.TempDir(), set.Spec.Template.Spec
	_, s := shownUnder(t, containersPage, "Kubernetes")
	bashIn(t, dir, s.Script(`mkdir -p deploy/kubernetes; kubectl() { [[ $1 == apply ]] || cp -R "$6" "$4"; }`+"\n"))
	dir = filepath.Join(dir, "deploy/kubernetes")
	spec.project(t, dir)
	node, containers := spec.Containers[0], make([]container, set.Spec.Replicas)
	for i := range containers {
		c, pod := &containers[i], fmt.Sprintf("%s-%d", set.Metadata.Name, i)
		c.host = pod + "." + set.Spec.Service
		for _, arg := range node.Args {
			c.args = append(c.args, strings.ReplaceAll(arg, "$(POD)", pod))
		}
		for _, mount := range node.Mounts {
			from := mount["name"]
			if from != spec.Volumes[0].Name {
				from += "-" + pod // a claim
			}
			c.mounts = append(c.mounts, from+":"+mount["mountPath"])
		}
	}
	var probes []string
	for _, probe := range []podProbe{node.Startup, node.Readiness, node.Liveness} {
		probes = append(probes, probe.Get.Scheme+"://"+e2e.NodeAddr(0)+":8098"+probe.Get.Path)
	}
	runContainers(t, dir, "cartwheel", containers, probes...)
}
