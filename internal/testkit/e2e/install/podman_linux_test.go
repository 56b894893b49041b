package install

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestContainers builds the image and follows the manual in real containers.
func TestContainers(t *testing.T) {
	t.Parallel()
	host := newPodmanHost(t)
	manual := func(heading string) e2e.Session {
		_, s := parseSection(t, containersPage, heading)
		return s
	}

	session := slices.Concat(
		manual("Build the image"),

		step(`podman run --rm cartwheel:local probe`, "nothing was checked"),
		step(`podman run --rm -e CARTWHEEL_PROBE=ready cartwheel:local probe || echo "exit code $?"`, `found no "cartwheel serve" process`, "exit code 1"),
		step(`cartwheel probe http://127.0.0.1:8098 || echo "exit code $?"`, "connection refused", "exit code 1"),
		step(`cartwheel probe 127.0.0.1:8098 || echo "exit code $?"`, "use a URL", "exit code 2"),

		manual("Run a single container"),
		manual("The health check"),
		step(`podman port cartwheel`, "8098/tcp -> 127.0.0.1:8098"),
		step(`podman rm -f -t 0 cartwheel`),
		manual("Run a single container")[:2],
		step(`await curl -fsS http://127.0.0.1:8098/v1/buckets/carts/keys/anna`, "milk"),
		step(`podman rm -f -t 0 cartwheel`),

		// The nodes of dev are not process 1.
		step(`podman run -d --name dev cartwheel:local dev --nodes 1 --partitions 8 --port 7000
			await podman exec dev cartwheel probe
			podman logs dev
			podman rm -f -t 0 dev`, "http://127.0.0.1:7000 is live", "a published port cannot reach it"),

		// This node takes its address from a file, has a certificate that does not name that address, and cannot join.
		manual("Keep the data in a directory"),
		step(`cartwheel certs init --dir other x=db.example
			printf 'http: 127.0.0.9:7001\ncerts: /certs\nexpect: 2\njoin: [127.0.0.1:1]\n' >other/x/node.yaml
			chmod -R a+rX other/x
			podman run -d --name x -e CARTWHEEL_PROBE=ready -v "$PWD/data-a:/data:z" -v "$PWD/other/x:/certs:z" cartwheel:local \
				serve --name x --data /data --config certs/node.yaml
			await prints 'https://127.0.0.9:7001 is not ready: /readyz returned 503' podman exec x cartwheel probe
			podman healthcheck run x || true
			podman inspect --format '{{range .State.Health.Log}}exit code {{.ExitCode}}{{end}}' x
			podman rm -f -t 0 x`, "exit code 1"),

		manual("Docker Compose"),
		manual("Connect to the cluster"),
		step(`await_healthy a b c
			cartwheel probe https://127.0.0.1:8118
			await request 8098 w=3 -X PUT -H 'Content-Type: text/plain' -H 'Idempotency-Key: first' -d milk
			inspect a '{{.Config.Env}}'`, "CARTWHEEL_EXIT_ON_STORE_FAILURE=true"),

		// The engine restarts a killed node, which must then be able to read its renewed files.
		step(`cp secrets/a/node.crt old.crt`),
		manual("Renew a certificate"),
		step(`prints differ cmp old.crt secrets/a/node.crt
			await serves_current_certificate
			kill -KILL "$(inspect a '{{.State.Pid}}')"
			await prints 'restarts: 1.' inspect a 'restarts: {{.RestartCount}}.'
			await_healthy a
			await request 8098 r=3`, "milk"),

		step(`cartwheel certs node --dir secrets b --renew --new-key
			declare -A old_address
			for service in a b c; do old_address[$service]=$(address_of $service); done`),
		manual("Recreate the containers"),
		step(`await_healthy a b c
			for service in a b c; do test "$(address_of $service)" != "${old_address[$service]}"; done
			await request 8108 r=3`, "milk"),
	)

	output, code := host.run(t, newBuiltTree(t), session.Script(lab.ReadFile(t, podmanScripts+"podman-steps.sh")))
	if problems := session.Check(output); len(problems) > 0 || code != 0 {
		t.Errorf("the session exited with code %d:\n%s", code, strings.Join(problems, "\n"))
	}
}

// step returns a session whose commands must succeed and print the texts.
func step(commands string, texts ...string) e2e.Session {
	return e2e.Session{{Commands: commands + "\n", WantTexts: texts}}
}

const podmanScripts = "internal/testkit/e2e/testdata/install/"

// podmanHost runs scripts that have a Podman of their own.
type podmanHost struct {
	cgroups []string // one for each hierarchy
}

// newPodmanHost skips the test unless a container can start. The trial uses nothing from deploy, so that a mistake there
// cannot cause a skip.
func newPodmanHost(t *testing.T) podmanHost {
	t.Helper()
	requireNamespaces(t)
	e2e.RequireTools(t, "podman", "podman-compose", "runc", "iptables", "ip", "findmnt", "setpriv", "python3", "curl")
	host := podmanHost{cgroups: newCgroups(t)}

	output, code := host.run(t, t.TempDir(), `cp "$BINARY" program
		podman network create trial
		podman run --rm --network trial --memory 1g -p 127.0.0.1:8098:8098 --rootfs "$PWD:O" /program --help`)
	if code != 0 {
		t.Skipf("Podman cannot start a container with a network and a memory limit on this machine: %s", output)
	}
	return host
}

// run returns the output and exit code of a script. The kernel kills all containers when the script or the test exits.
func (h podmanHost) run(t *testing.T, dir, script string) (string, int) {
	t.Helper()
	state := t.TempDir()
	e2e.WriteFile(t, filepath.Join(state, "script.sh"), script)
	env := []string{"LC_ALL=C", "STATE=" + state, "BINARY=" + lab.Binary, "SETUP=" + filepath.Join(lab.Root, podmanScripts, "podman-host.sh")}

	p := startBash(t, e2e.Command{Dir: dir, Env: env}, `exec 2>&1
		for group; do echo $$ >"$group/cgroup.procs"; done
		exec setpriv --pdeathsig KILL unshare --net --mount --cgroup --pid --mount-proc --kill-child \
			bash "$SETUP" bash -e "$STATE/script.sh"`, h.cgroups...)
	code := p.Wait(t, e2e.LongTimeout)
	return p.Stdout.String(), code
}

// newCgroups creates a cgroup below the test's cgroup in each mounted hierarchy, and removes them at the end of the test.
func newCgroups(t *testing.T) (groups []string) {
	t.Helper()
	parents := runBash(t, "", `while IFS=: read -r _ controllers path; do
			filter=(-t cgroup2)
			[[ -z $controllers ]] || filter=(-t cgroup -O "$controllers")
			if root=$(findmnt -fn -o TARGET "${filter[@]}"); then echo "$root$path"; fi
		done </proc/self/cgroup`)
	if parents == "" {
		t.Skip("containers need a mounted cgroup file system")
	}

	for parent := range strings.SplitSeq(parents, "\n") {
		group, err := os.MkdirTemp(parent, "cartwheel-e2e-")
		if err != nil {
			t.Skipf("containers need writable cgroups: %v", err)
		}
		removeCgroupAtEnd(t, group)

		// In cgroup v1, a cpuset accepts no process until it has CPUs and memory nodes.
		runBash(t, group, `for file in cpuset.cpus cpuset.mems; do [[ ! -f ../$file || ! -f $file ]] || cat ../$file >$file; done`)
		groups = append(groups, group)
	}
	return groups
}
