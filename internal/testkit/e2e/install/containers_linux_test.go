package install

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// container is a manifest's description of one node.
type container struct {
	host      string // the container's host names, separated by spaces
	args, env []string
	mounts    []string // FROM:TO[:ro], where a FROM that does not exist becomes a new volume
}

// unpackedImage is the image that deploy/Dockerfile describes, as a directory tree. It lets the
// tests run containers without a container engine.
type unpackedImage struct {
	root, user string
	entrypoint []string
}

// unpackImage builds the image by interpreting deploy/Dockerfile. The test fails on an unsupported
// instruction.
func unpackImage(t *testing.T) unpackedImage {
	t.Helper()
	image := unpackedImage{root: t.TempDir()}
	sources := map[string]string{"cartwheel": lab.Binary, "empty": t.TempDir(), "licenses": t.TempDir()}
	for line := range strings.Lines(lab.ReadFile(t, "deploy/Dockerfile")) {
		switch instruction, rest, _ := strings.Cut(strings.TrimSpace(line), " "); instruction {
		case "COPY":
			rest, owned := strings.CutPrefix(rest, "--chown=")
			if !owned {
				rest = "0:0 " + rest
			}
			f := strings.Fields(rest)
			runBash(t, image.root, `mkdir -p ".${3%/*}"; cp -R "$2" ".$3"; chown "$1" ".$3"; chmod -R 755 .`, f[0], sources[f[1]], f[2])
		case "USER":
			image.user = rest
		case "ENTRYPOINT":
			if err := json.Unmarshal([]byte(rest), &image.entrypoint); err != nil {
				t.Fatal(err)
			}
		case "#", "FROM", "EXPOSE", "HEALTHCHECK", "ENV", "CMD":
		default:
			t.Fatalf("this test does not know the instruction %s", line)
		}
	}
	return image
}

// enterImageScript imitates a container engine. It mounts the volumes into a read-only root, and
// runs the command there as the image's user.
const enterImageScript = `root=$1 user=$2 mounts=$3; shift 3
mount --bind "$root" "$root"
while IFS=: read -r from to options; do
	mkdir -p "$root$to"
	[[ -e $from ]] || cp -a "$root$to" "$from"
	mount --bind -o "bind,${options%,z}" "$from" "$root$to"
done <<<"$mounts"
mount -t proc proc "$root/proc"
mount -o remount,bind,ro "$root"
exec chroot --userspec "$user" --groups '' "$root" "$@"`

// startContainers starts container i in the network namespace of node i.
func (u unpackedImage) startContainers(t *testing.T, network *e2e.Network, dir string, containers []container) (running []*e2e.Process) {
	t.Helper()
	u.writeHosts(t, containers)
	for i, c := range containers {
		running = append(running, u.startContainer(t, network.Namespace(i), dir, c))
	}
	return running
}

// writeHosts writes the image's /etc/hosts, which maps the names of container i to the address of
// node i.
func (u unpackedImage) writeHosts(t *testing.T, containers []container) {
	t.Helper()
	hosts := ""
	for i, c := range containers {
		hosts += e2e.NodeAddr(i) + " " + c.host + "\n"
	}
	runBash(t, u.root, `umask 022; mkdir -p etc proc; echo "$1" >etc/hosts`, hosts)
}

func (u unpackedImage) startContainer(t *testing.T, namespace, dir string, c container) *e2e.Process {
	t.Helper()
	args := slices.Concat([]string{enterImageScript, "bash", u.root, u.user, strings.Join(c.mounts, "\n")}, u.entrypoint, c.args)
	return startBash(t, e2e.Command{Dir: dir, Env: c.env, Namespace: namespace}, `exec unshare --mount bash -ec "$@"`, args...)
}

// checkContainerCluster starts the containers and writes a key through the given host name. It then
// replaces them with new containers that have the same volumes but different addresses, and reads
// the key back. The directory dir holds the volumes and the subdirectory "secrets". The probes are
// URLs that must respond without a token.
func checkContainerCluster(t *testing.T, dir, host string, containers []container, probes ...string) {
	t.Helper()
	requireNamespaces(t)
	e2e.RequireTools(t, "chroot", "curl")
	network, image := e2e.NewNetwork(t, lab, len(containers)), unpackImage(t)
	awaitCurl := func(want string, args ...string) {
		t.Helper()
		e2e.Eventually(t, e2e.ShortTimeout, "curl "+args[0], func() error {
			p := startBash(t, e2e.Command{Dir: filepath.Join(dir, "secrets"), Namespace: network.Namespace(0)},
				`curl -sS -w ' [%{http_code}]' --cacert ca/ca.crt --connect-to "::`+e2e.NodeAddr(0)+`:" "$@" 2>&1`, args...)
			p.Wait(t, e2e.ShortTimeout)
			return p.Stdout.CheckContains(want)
		})
	}
	running := image.startContainers(t, network, dir, containers)
	key, token := fmt.Sprintf("https://%s:8098/buckets/carts/keys/anna", host), runBash(t, dir, "cat secrets/admin.token")
	awaitCurl("[204]", key+"?w=3", "--oauth2-bearer", token, "-XPUT", "-HContent-Type: text/plain", "-HIdempotency-Key: first", "-dmilk")
	awaitCurl("[401]", key)
	for _, probe := range probes {
		awaitCurl("[200]", probe, "--insecure") // The kubelet does not verify certificates either.
	}
	if owners := runBash(t, dir, `find . -name objects -printf '%U '`); owners != "65532 65532 65532" {
		t.Errorf("the data belongs to %q", owners)
	}
	for _, p := range running {
		p.Kill()
	}
	image.startContainers(t, network, dir, slices.Concat(containers[1:], containers[:1]))
	awaitCurl("milk [200]", key+"?r=3", "--oauth2-bearer", token)
}
