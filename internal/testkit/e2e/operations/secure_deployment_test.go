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

// deployment simulates the machines a, b and c of the pages on deployment and security, and the
// shell of their operator.
type deployment struct {
	t         *testing.T
	dir       string // the operator's directory, in which etc/NAME is a machine's /etc/cartwheel
	nodes     []*e2e.Node
	processes []*e2e.Process    // every process that was started for the nodes
	env       map[string]string // the variables that the operator has exported
}

// fakeRemoteTools redefines ssh, scp and systemctl, so that the document's commands stay on this
// machine. systemctl passes its request to the test, which owns the processes.
const fakeRemoteTools = `
ssh() { local machine=$1 line="${*:2}"; eval "${line//\/etc\/cartwheel/etc/$machine}"; }
scp() { local to=${!#}; cp "${@:1:$#-1}" "etc/${to/:\/etc\/cartwheel/}"; }
systemctl() { echo "$1 $machine" >&3; read -r <&4; }
`

func newDeployment(t *testing.T, settings string) *deployment {
	e2e.RequireTools(t, "bash", "sed")
	s := &deployment{t: t, dir: t.TempDir()}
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

func (s *deployment) readFile(path ...string) string {
	return readFile(s.t, filepath.Join(s.dir, filepath.Join(path...)))
}

func (s *deployment) environment() (env []string) {
	for name, value := range s.env {
		env = append(env, name+"="+value)
	}
	return env
}

// endpoints returns the URLs of all nodes, with the scheme that the operator currently uses.
func (s *deployment) endpoints() (urls []string) {
	scheme, _, _ := strings.Cut(s.env["CARTWHEEL_ENDPOINT"], ":")
	for _, n := range s.nodes {
		urls = append(urls, scheme+"://"+n.HTTP)
	}
	return urls
}

// systemctl starts, restarts or reloads the named node, as systemd would.
func (s *deployment) systemctl(verb, name string) {
	n, etc := s.nodes[name[0]-'a'], filepath.Join(s.dir, "etc", name)
	switch verb {
	case "reload":
		// Send two signals, because a node logs the second signal only after it has finished the
		// first reload.
		for range 2 {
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
			s.t.Fatalf("%s exited with code %d", name, code)
		}
		fallthrough
	case "start":
		e2e.WriteFile(s.t, filepath.Join(etc, "cartwheel.yaml"), strings.ReplaceAll(s.readFile("etc", name, "cartwheel.yaml"), "/etc/cartwheel", etc))
		n.Start(s.t)
		s.processes = append(s.processes, n.Process)
		e2e.Eventually(s.t, e2e.ShortTimeout, name+" listens", func() error { return n.Stderr.CheckContains("node is starting") })
	default:
		s.t.Fatalf("the test has no systemctl %s", verb)
	}
}

// runShell runs commands as the operator, handles their calls of systemctl, and returns their
// output.
func (s *deployment) runShell(commands string) (string, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), e2e.LongTimeout)
	defer cancel()
	var out e2e.Output
	bash := exec.CommandContext(ctx, "bash", "-ec", "exec 3>&1 4<&0 1>&2 </dev/null"+fakeRemoteTools+commands)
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
		_, _ = io.WriteString(done, "\n") // If the shell has exited, Wait reports that.
	}
	err = bash.Wait()
	return out.String(), err
}

// sectionSteps returns the commands under a heading of a page.
func (s *deployment) sectionSteps(page, heading string) e2e.Session {
	section := strings.ReplaceAll(lab.ReadSection(s.t, page, heading), "10.0.0.1:8098", s.nodes[0].HTTP)
	steps, err := e2e.ParseConsole(section)
	if err != nil || strings.Contains(section, "//10.") {
		s.t.Fatalf("%s, %s: the section has no commands, or uses an unexpected address: %v", page, heading, err)
	}
	return steps
}

// runStep runs one step of a session. Like an operator, it repeats a step that has expected output
// until the output matches. An export command only updates s.env.
func (s *deployment) runStep(step e2e.Step) {
	if variables, ok := strings.CutPrefix(step.Commands, "export "); ok {
		for variable := range strings.FieldsSeq(variables) {
			name, value, _ := strings.Cut(variable, "=")
			s.env[name] = strings.ReplaceAll(value, "$PWD", s.dir)
		}
		return
	}
	e2e.Eventually(s.t, e2e.ShortTimeout, step.Commands, func() error {
		out, err := s.runShell(step.Commands)
		if err != nil && step.WantLines == nil {
			s.t.Fatalf("%s%v\n%s", step.Commands, err, out)
		}
		if line, lacks := e2e.FirstMissingLine(out, step.WantLines); lacks {
			return fmt.Errorf("no line %q in:\n%s", line, out)
		}
		return nil
	})
}
