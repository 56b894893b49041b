package operations

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// site stands for the machines a, b and c of "Secure a cluster", and for the shell of their operator.
type site struct {
	t     *testing.T
	dir   string // of the operator; etc/NAME below it is /etc/cartwheel of a machine
	nodes []*e2e.Node
	lives []*e2e.Process    // all that the nodes have had
	env   map[string]string // what the operator has exported
}

// siteTools keep the document's commands on this machine. systemctl asks the test, which owns the processes.
const siteTools = `
ssh() { local machine=$1 line="${*:2}"; eval "${line//\/etc\/cartwheel/etc/$machine}"; }
scp() { local to=${!#}; cp "${@:1:$#-1}" "etc/${to/:\/etc\/cartwheel/}"; }
systemctl() { echo "$1 $machine" >&3; read -r <&4; }
`

func newSite(t *testing.T, settings string) *site {
	e2e.RequireTools(t, "bash", "sed")
	s := &site{t: t, dir: t.TempDir()}
	for _, name := range []string{"a", "b", "c"} {
		etc := filepath.Join(s.dir, "etc", name)
		if err := os.MkdirAll(etc, 0o755); err != nil {
			t.Fatal(err)
		}
		e2e.WriteFile(t, filepath.Join(etc, "cartwheel.yaml"), settings)
		flags := []string{"--expect=3", "--partitions=16", "--drain=0", "--log-level=debug", "--config", filepath.Join(etc, "cartwheel.yaml")}
		if name != "a" {
			flags = append(flags, "--join", s.nodes[0].Peer)
		}
		s.nodes = append(s.nodes, lab.NewNode(t, name, filepath.Join(t.TempDir(), name), flags...))
	}
	s.env = map[string]string{"CARTWHEEL_ENDPOINT": "http://" + s.nodes[0].HTTP}
	return s
}

func (s *site) read(path ...string) string {
	return contentOf(s.t, filepath.Join(s.dir, filepath.Join(path...)))
}

func (s *site) environment() (env []string) {
	for name, value := range s.env {
		env = append(env, name+"="+value)
	}
	return env
}

// endpoints are those of all nodes, with the scheme that the operator uses.
func (s *site) endpoints() (urls []string) {
	scheme, _, _ := strings.Cut(s.env["CARTWHEEL_ENDPOINT"], ":")
	for _, n := range s.nodes {
		urls = append(urls, scheme+"://"+n.HTTP)
	}
	return urls
}

func (s *site) systemctl(verb, name string) {
	n, etc := s.nodes[name[0]-'a'], filepath.Join(s.dir, "etc", name)
	switch verb {
	case "reload":
		for range 2 { // a node logs the second signal when it has dealt with the first
			signals := strings.Count(n.Stderr.String(), "SIGHUP:")
			n.Signal(syscall.SIGHUP)
			e2e.Eventually(s.t, e2e.ShortTimeout, name+" reloads", func() error {
				if strings.Count(n.Stderr.String(), "SIGHUP:") == signals {
					return fmt.Errorf("it has logged %d signals", signals)
				}
				return nil
			})
		}
	case "restart":
		if code := n.Stop(s.t, syscall.SIGTERM); code != 0 {
			s.t.Fatalf("%s stopped with %d", name, code)
		}
		fallthrough
	case "start":
		e2e.WriteFile(s.t, filepath.Join(etc, "cartwheel.yaml"), strings.ReplaceAll(s.read("etc", name, "cartwheel.yaml"), "/etc/cartwheel", etc))
		n.Start(s.t)
		s.lives = append(s.lives, n.Process)
		e2e.Eventually(s.t, e2e.ShortTimeout, name+" listens", func() error { return n.Stderr.CheckContains("node is starting") })
	default:
		s.t.Fatalf("the test has no systemctl %s", verb)
	}
}

// shell runs commands as the operator, and serves their calls of systemctl.
func (s *site) shell(commands string) (string, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), e2e.LongTimeout)
	defer cancel()
	var out e2e.Output
	bash := exec.CommandContext(ctx, "bash", "-ec", "exec 3>&1 4<&0 1>&2 </dev/null"+siteTools+commands)
	bash.Dir, bash.Stderr, bash.WaitDelay = s.dir, &out, e2e.OutputWaitDelay
	bash.Env = append(append(lab.Environment(), s.environment()...), "PATH="+filepath.Dir(lab.Binary)+":"+os.Getenv("PATH"))
	done, err := bash.StdinPipe()
	if err != nil {
		return "", err
	}
	calls, err := bash.StdoutPipe()
	if err == nil {
		err = bash.Start()
	}
	if err != nil {
		return "", err
	}
	for lines := bufio.NewScanner(calls); lines.Scan(); {
		verb, name, _ := strings.Cut(lines.Text(), " ")
		s.systemctl(verb, name)
		_, _ = io.WriteString(done, "\n") // Wait tells of a shell that has gone
	}
	err = bash.Wait()
	return out.String(), err
}

// steps returns the commands below a heading of the page "Secure a cluster".
func (s *site) steps(heading string) e2e.Session {
	const page = "docs/operate/secure-cluster.md"
	section := strings.ReplaceAll(lab.ReadSection(s.t, page, heading), "10.0.0.1:8098", s.nodes[0].HTTP)
	steps, err := e2e.ParseConsole(section)
	if err != nil || strings.Contains(section, "//10.") {
		s.t.Fatalf("%s, %s: no commands, or some for another machine: %v", page, heading, err)
	}
	return steps
}

// take takes a step. Like an operator, it repeats one that only looks until it shows what it should.
func (s *site) take(step e2e.Step) {
	if variables, ok := strings.CutPrefix(step.Commands, "export "); ok {
		for variable := range strings.FieldsSeq(variables) {
			name, value, _ := strings.Cut(variable, "=")
			s.env[name] = strings.ReplaceAll(value, "$PWD", s.dir)
		}
		return
	}
	e2e.Eventually(s.t, e2e.ShortTimeout, step.Commands, func() error {
		out, err := s.shell(step.Commands)
		if err != nil && step.WantLines == nil {
			s.t.Fatalf("%s%v\n%s", step.Commands, err, out)
		}
		if line, lacks := e2e.FirstMissingLine(out, step.WantLines); lacks {
			return fmt.Errorf("no line %q in:\n%s", line, out)
		}
		return nil
	})
}
