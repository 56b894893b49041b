package install

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// statefulSet has the fields of the manifest that affect the processes.
type statefulSet struct {
	Metadata struct{ Name string }
	Spec     struct {
		Replicas int
		Service  string `yaml:"serviceName"`
		Template struct{ Spec podSpec }
	}
}

type podProbe struct {
	Get       struct{ Path, Scheme string } `yaml:"httpGet"`
	Period    int                           `yaml:"periodSeconds"`
	Successes int                           `yaml:"successThreshold"`
}

type podVariable struct {
	Name, Value string
	From        struct {
		Field     map[string]string `yaml:"fieldRef"`
		ConfigMap struct {
			Name, Key string
			Optional  bool
		} `yaml:"configMapKeyRef"`
	} `yaml:"valueFrom"`
}

type podSpec struct {
	Security struct {
		Group string `yaml:"fsGroup"`
	} `yaml:"securityContext"`
	Containers [1]struct {
		Args      []string
		Env       []podVariable
		Startup   podProbe            `yaml:"startupProbe"`
		Readiness podProbe            `yaml:"readinessProbe"`
		Liveness  podProbe            `yaml:"livenessProbe"`
		Mounts    []map[string]string `yaml:"volumeMounts"`
		Resources struct{ Requests, Limits map[string]string }
	}
	Volumes [1]struct {
		Name      string
		Projected struct {
			Mode    string `yaml:"defaultMode"`
			Sources []struct {
				Secret struct {
					Name     string
					Optional bool
					Items    []struct{ Key, Path string }
				}
			}
		}
	}
}

// maxPods is the number of network namespaces for pods.
const maxPods = 4

// fakeKubernetes imitates the StatefulSet controller and the kubelet, for the resources that
// testdata/install/kubectl.sh creates.
type fakeKubernetes struct {
	t        *testing.T
	checkout string // contains a copy of deploy/kubernetes
	dir      string // that copy, which also holds the resources and the volumes
	set      statefulSet

	// These fields are set by prepareHosts.
	network      *e2e.Network
	image        unpackedImage
	pods         [maxPods]*e2e.Process
	exited       []*e2e.Process // the containers that have exited by themselves, oldest first
	shellPrelude string         // the cd and export commands so far, which run again before each step
}

func newFakeKubernetes(t *testing.T) *fakeKubernetes {
	t.Helper()
	requireNamespaces(t)
	e2e.RequireTools(t, "chroot", "curl")
	k := &fakeKubernetes{t: t, checkout: t.TempDir()}
	k.dir = filepath.Join(k.checkout, "deploy/kubernetes")
	runBash(t, k.checkout, `mkdir -p "$1"; cp "$REPO"/deploy/kubernetes/*.yaml "$1"`, k.dir)
	return k
}

// kubectlPrelude returns the shell code that defines kubectl.
func (k *fakeKubernetes) kubectlPrelude() string {
	return fmt.Sprintf("STATE=%q PATH=%q:$PATH\n", k.dir, filepath.Dir(lab.Binary)) + lab.ReadFile(k.t, "internal/testkit/e2e/testdata/install/kubectl.sh")
}

// readState returns the content of a file in the directory of the resources, or "" if the file does
// not exist.
func (k *fakeKubernetes) readState(name ...string) string {
	data, _ := os.ReadFile(filepath.Join(k.dir, filepath.Join(name...)))
	return strings.TrimSpace(string(data))
}

// readManifests reads the StatefulSet, and applies the cert-manager component if the kustomization lists it.
func (k *fakeKubernetes) readManifests() {
	k.set = statefulSet{}
	readManifest(k.t, "kubernetes/statefulset.yaml", &k.set)
	if !strings.Contains(k.readState("kustomization.yaml"), "\ncomponents: [cert-manager]") {
		return
	}
	var patch statefulSet
	readManifest(k.t, "kubernetes/cert-manager/statefulset.yaml", &patch)
	spec := &k.set.Spec.Template.Spec
	spec.Volumes = patch.Spec.Template.Spec.Volumes
	env := &spec.Containers[0].Env
	for _, v := range patch.Spec.Template.Spec.Containers[0].Env {
		*env = append(slices.DeleteFunc(*env, func(old podVariable) bool { return old.Name == v.Name }), v)
	}
	if k.readState("secret-cartwheel-tls", "tls.crt") == "" {
		issueCertificates(k.t, k.dir)
	}
}

// projectSecrets updates the pods' volume of secrets. Like the kubelet, it switches all files at once through the link ..data.
func (k *fakeKubernetes) projectSecrets() {
	spec := k.set.Spec.Template.Spec
	volume, script := spec.Volumes[0], ""
	for _, source := range volume.Projected.Sources {
		secret := "secret-" + source.Secret.Name
		if _, err := os.Stat(filepath.Join(k.dir, secret)); err != nil && source.Secret.Optional {
			continue
		}
		if len(source.Secret.Items) == 0 {
			script += fmt.Sprintf("put %s/* $new\n", secret)
		}
		for _, item := range source.Secret.Items {
			script += fmt.Sprintf("put %s/%s $new/%s\n", secret, item.Key, item.Path)
		}
	}
	runBash(k.t, k.dir, `volume=$1 mode=$2 group=$3
		umask 022
		mkdir -p $volume
		new=$(mktemp -d $volume/..XXXXXX)
		chmod 755 $new
		put() { install -D -m $mode -g $group "$@"; }
		`+script+`cd $volume
		ln -s ${new##*/} ..next
		mv -T ..next ..data
		for file in ..data/*; do [[ -L ${file##*/} ]] || ln -s $file .; done`, volume.Name, volume.Projected.Mode, spec.Security.Group)
}

func (k *fakeKubernetes) podName(i int) string { return fmt.Sprintf("%s-%d", k.set.Metadata.Name, i) }

// podContainer returns the container of pod i, with the environment that it would get if it started
// now.
func (k *fakeKubernetes) podContainer(i int) container {
	spec, pod := k.set.Spec.Template.Spec, k.podName(i)
	c := container{host: pod + "." + k.set.Spec.Service + " " + k.set.Spec.Service}
	var references []string
	for _, v := range spec.Containers[0].Env {
		value := strings.NewReplacer(references...).Replace(v.Value)
		if v.From.Field["fieldPath"] == "metadata.name" {
			value = pod
		}
		if from := v.From.ConfigMap; from.Name != "" {
			if value = k.readState("configmap-"+from.Name, from.Key); value == "" && from.Optional {
				continue
			}
		}
		if value == "" {
			k.t.Fatalf("the variable %s has no value", v.Name)
		}
		c.env, references = append(c.env, v.Name+"="+value), append(references, "$("+v.Name+")", value)
	}
	for _, arg := range spec.Containers[0].Args {
		c.args = append(c.args, strings.NewReplacer(references...).Replace(arg))
	}
	for _, mount := range spec.Containers[0].Mounts {
		from := mount["name"]
		if from != spec.Volumes[0].Name {
			from += "-" + pod // Each pod has its own persistent volume claim.
		}
		c.mounts = append(c.mounts, from+":"+mount["mountPath"])
	}
	return c
}

// prepareHosts creates the network and the image that runSession needs to start pods.
func (k *fakeKubernetes) prepareHosts() {
	k.network, k.image = e2e.NewNetwork(k.t, lab, maxPods), unpackImage(k.t)
}

// reconcile stops the pods that were deleted, removes their deleted claims, and starts or restarts all other pods.
func (k *fakeKubernetes) reconcile() {
	replicas, _ := strconv.Atoi(k.readState("replicas"))
	if replicas == 0 {
		return
	}
	k.readManifests()
	k.projectSecrets()
	containers := make([]container, replicas)
	for i := range containers {
		containers[i] = k.podContainer(i)
	}
	k.image.writeHosts(k.t, containers)
	for i, p := range k.pods {
		pod := k.podName(i)
		switch {
		case p == nil:
		case p.ExitsWithin(0):
			k.exited, k.pods[i] = append(k.exited, p), nil
		case i >= replicas || k.readState("pod-"+pod) == "":
			p.Stop(k.t, syscall.SIGTERM)
			k.pods[i] = nil
		}
		if k.pods[i] != nil {
			continue
		}
		runBash(k.t, k.dir, `[[ ! -e $1.deleted ]] || rm -r "$1" "$1.deleted"`, "data-"+pod)
		if i < replicas {
			e2e.WriteFile(k.t, filepath.Join(k.dir, "pod-"+pod), e2e.NodeAddr(i))
			k.pods[i] = k.image.startContainer(k.t, k.network.Namespace(i), k.dir, containers[i])
		}
	}
}

// runSession runs the commands of a session one at a time, in the network namespace of the first
// pod. Like an operator, it repeats a command that only observes the cluster until the command
// shows the documented output.
func (k *fakeKubernetes) runSession(s e2e.Session) {
	k.t.Helper()
	for _, step := range s {
		if strings.HasPrefix(step.Commands, "cd ") || strings.HasPrefix(step.Commands, "export ") {
			k.shellPrelude += step.Commands
			continue
		}
		// A watch would block the restarts of pods, so give it a timeout and repeat it.
		if strings.Contains(step.Commands, "--watch") {
			step.Commands = "timeout 20 " + step.Commands
		}
		one := e2e.Session{step}
		e2e.Eventually(k.t, e2e.LongTimeout, step.Commands, func() error {
			p := startBash(k.t, e2e.Command{Dir: k.checkout, Namespace: k.network.Namespace(0)}, one.Script(k.kubectlPrelude()+k.shellPrelude))
			p.Wait(k.t, e2e.ShortTimeout)
			k.reconcile()
			problems := one.Check("\n" + p.Stdout.String())
			if len(problems) == 0 {
				return nil
			}
			if !strings.Contains(step.Commands, " status") {
				k.t.Fatalf("%s, %s", containersPage, problems[0])
			}
			return fmt.Errorf("%s, %s", containersPage, problems[0])
		})
	}
}

// manualSteps returns the commands under a heading of the manual, except for those that contain one
// of the given texts.
func (k *fakeKubernetes) manualSteps(heading string, without ...string) e2e.Session {
	k.t.Helper()
	_, s := parseSection(k.t, containersPage, heading)
	return slices.DeleteFunc(s, func(step e2e.Step) bool {
		return slices.ContainsFunc(without, func(text string) bool { return strings.Contains(step.Commands, text) })
	})
}

// runCommand runs a command that must succeed, and that must print the given lines.
func (k *fakeKubernetes) runCommand(command string, wantLines ...string) {
	k.t.Helper()
	k.runSession(e2e.Session{{Commands: command + "\n", WantLines: wantLines}})
}
