package operations

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func tlsConfigForCAs(caPEM string) *tls.Config {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(caPEM))
	return &tls.Config{RootCAs: pool}
}

// application writes numbered keys to a deployment while the operator changes it. It connects with
// the CA and the token that the operator currently uses.
type application struct {
	*deployment
	written, failed atomic.Int64
}

var applicationBucket = client.Bucket{Name: "counted"}

func (a *application) newClient(retries int) *client.Client {
	cfg := client.Config{Endpoints: a.endpoints(), Retries: retries, Timeout: e2e.ShortTimeout}
	if ca := a.env["CARTWHEEL_CA"]; ca != "" {
		cfg.TLS, cfg.Token = tlsConfigForCAs(readFile(a.t, ca)), strings.TrimSpace(readFile(a.t, a.env["CARTWHEEL_TOKEN_FILE"]))
	}
	c, err := client.New(cfg)
	if err != nil {
		a.t.Fatal(err)
	}
	return c
}

// runSection runs the steps under a heading of the page on security. Steps that call systemctl
// run under write load.
func (a *application) runSection(heading string) {
	for _, step := range a.sectionSteps(securityPage, heading) {
		if strings.Contains(step.Commands, "systemctl") {
			a.runStepUnderLoad(step)
		} else {
			a.runStep(step)
		}
	}
}

func (a *application) runStepUnderLoad(step e2e.Step) {
	retries := 0 // 0 selects the client's default.
	if longtest.Enabled() && !strings.Contains(step.Commands, "restart") {
		retries = -1 // Disable retries, because a reload must not fail even one attempt.
	}
	c := a.newClient(retries)
	defer c.Close()
	var writing sync.WaitGroup
	defer writing.Wait()
	ctx, stop := context.WithCancel(a.t.Context())
	defer stop()
	writing.Go(func() {
		for ; ctx.Err() == nil; e2e.Sleep(ctx, 10*time.Millisecond) {
			key := strconv.FormatInt(a.written.Add(1), 10)
			if _, err := c.Put(a.t.Context(), applicationBucket.Key(key), client.Value{Body: []byte(key)}, client.PutOptions{}); err != nil {
				a.failed.Add(1)
				a.t.Errorf("write %s: %v\nduring: %s", key, err, step.Commands)
			}
		}
	})
	if longtest.Enabled() {
		defer a.startCheck()()
	}
	a.awaitWrites()
	a.runStep(step)
	a.awaitWrites()
}

func (a *application) awaitWrites() {
	goal := a.written.Load() + 10
	e2e.Eventually(a.t, e2e.ShortTimeout, "the application writes", func() error {
		if n := a.written.Load(); n < goal {
			return fmt.Errorf("%d of %d", n, goal)
		}
		return nil
	})
}

// startCheck starts "cartwheel check" and waits until it sends requests. The check runs long enough
// to outlast the connections that a reload retires. The returned function waits for the check,
// which must pass.
func (a *application) startCheck() (await func()) {
	history := filepath.Join(a.t.TempDir(), "history")
	p := lab.Start(a.t, e2e.Command{Env: a.environment(), Args: []string{
		"check", "--for=15s", "--clients=4", "--rate=20", "--keep", "--history", history, "--endpoint", strings.Join(a.endpoints(), ","),
	}})
	e2e.Eventually(a.t, e2e.ShortTimeout, "check sends requests", func() error {
		if info, err := os.Stat(history); err != nil || info.Size() < 2<<10 {
			return errors.Join(errors.New("its history is short"), err)
		}
		return nil
	})
	return func() {
		if code := p.Wait(a.t, e2e.LongTimeout); code != 0 {
			a.t.Errorf("check exited with code %d", code)
		}
	}
}

// verifyDataAndSecurity reads back every written key. It also checks that the nodes reject plain
// HTTP and requests without a token, have no UDP socket, and have not logged the token.
func (a *application) verifyDataAndSecurity() {
	c, lost := a.newClient(0), 0
	defer c.Close()
	for i := range a.written.Load() {
		key := strconv.FormatInt(i+1, 10)
		o, err := c.Get(a.t.Context(), applicationBucket.Key(key), client.GetOptions{Quorum: client.Quorum{R: "all"}})
		if err != nil || len(o.Values) != 1 || string(o.Values[0].Body) != key {
			lost++
			a.t.Errorf("read %s: %+v, %v", key, o, err)
		}
	}
	a.t.Attr("writes", fmt.Sprintf("%d, %d failed, %d lost", a.written.Load(), a.failed.Load(), lost))
	for _, n := range a.nodes {
		a.runStep(e2e.Step{Commands: "cartwheel get counted 1 --endpoint http://" + n.HTTP, WantLines: []string{"... requires TLS; ..."}})
		a.runStep(e2e.Step{Commands: "CARTWHEEL_TOKEN_FILE= cartwheel get counted 1 --endpoint " + n.HTTP, WantLines: []string{"... requires a token..."}})
		awaitNoUDPSocket(a.t, n.Peer)
	}
	for _, p := range a.processes {
		expectNoToken(a.t, "a log", p.Stderr.String(), a.readFile("admin.token"))
	}
}

// expectCurrentCertificates checks that each node presents the certificate that the operator
// created most recently.
func (s *deployment) expectCurrentCertificates() {
	for _, n := range s.nodes {
		conn, err := tls.Dial("tcp", n.HTTP, tlsConfigForCAs(s.readFile("ca", "ca.crt")))
		if err != nil {
			s.t.Fatal(err)
		}
		created, _ := pem.Decode([]byte(s.readFile(n.Name, "node.crt")))
		if presented := conn.ConnectionState().PeerCertificates[0]; !slices.Equal(presented.Raw, created.Bytes) {
			s.t.Errorf("%s still presents the certificate %X", n.Name, presented.SerialNumber)
		}
		conn.Close()
	}
}

func TestSecureRunningCluster(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "jq")
	a := &application{deployment: newDeployment(t, "insecure: true")}
	for _, n := range a.nodes {
		a.systemctl("start", n.Name)
	}
	for _, n := range a.nodes {
		n.AwaitReady(t)
		n.AwaitAlive(t, len(a.nodes))
		if checkNoUDPSocket(n.Peer) == nil {
			t.Errorf("the test does not see the UDP socket of %s", n.Name)
		}
	}
	a.runSection("Secure a running cluster")
	a.verifyDataAndSecurity()
}

func TestSecureNewClusterAndRotation(t *testing.T) {
	t.Parallel()
	a := &application{deployment: newDeployment(t, "certs: /etc/cartwheel/certs")}
	createCertificates := a.sectionSteps(deployPage, "Start the systemd service")[0]
	a.runStep(createCertificates)
	// The rest of that section needs a real systemd, so the tests in e2e/install run it.
	a.runStep(e2e.Step{Commands: "for n in a b c; do cp -R $n etc/$n/certs && ssh $n systemctl start cartwheel; done"})

	for _, heading := range []string{"Connect to the cluster", "Give each application a token"} {
		for _, step := range a.sectionSteps(deployPage, heading) {
			a.runStep(step)
		}
	}
	a.runStep(e2e.Step{Commands: "cartwheel status --check --watch && cp ca/ca.crt first.crt"})
	for _, heading := range []string{"Renew a certificate", "Rotate the CA"} {
		before := a.readFile("a", "node.crt")
		a.runSection(heading)
		if a.readFile("a", "node.crt") == before {
			t.Errorf("%q did not create a new certificate", heading)
		}
		a.expectCurrentCertificates()
	}
	a.runStep(e2e.Step{Commands: "cartwheel status --ca first.crt", WantLines: []string{"... is signed by an unknown CA ..."}})
	a.runSection("Rotate a token")
	a.verifyDataAndSecurity()
}
