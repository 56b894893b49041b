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
)

func contentOf(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func trusting(authorities string) *tls.Config {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(authorities))
	return &tls.Config{RootCAs: pool}
}

// application writes numbered keys to a site while its operator works. It gets in the way the operator does.
type application struct {
	*site
	written, failed atomic.Int64
}

var applicationBucket = client.Bucket{Name: "counted"}

func (a *application) client(retries int) *client.Client {
	cfg := client.Config{Endpoints: a.endpoints(), Retries: retries, Timeout: e2e.ShortTimeout}
	if ca := a.env["CARTWHEEL_CA"]; ca != "" {
		cfg.TLS, cfg.Token = trusting(contentOf(a.t, ca)), strings.TrimSpace(contentOf(a.t, a.env["CARTWHEEL_TOKEN_FILE"]))
	}
	c, err := client.New(cfg)
	if err != nil {
		a.t.Fatal(err)
	}
	return c
}

// follow takes the steps below a heading. Those that touch the nodes run under load.
func (a *application) follow(heading string) {
	for _, step := range a.steps(heading) {
		if strings.Contains(step.Commands, "systemctl") {
			a.takeUnderLoad(step)
		} else {
			a.take(step)
		}
	}
}

func (a *application) takeUnderLoad(step e2e.Step) {
	retries := 0 // the client's default
	if e2e.IsLong() && !strings.Contains(step.Commands, "restart") {
		retries = -1 // a reload must not even cost an attempt
	}
	c := a.client(retries)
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
	if e2e.IsLong() {
		defer a.startCheck()()
	}
	a.awaitWrites()
	a.take(step)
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

// startCheck returns when "cartwheel check" loads the cluster. It outlasts the connections that a reload retires.
func (a *application) startCheck() (await func()) {
	history := filepath.Join(a.t.TempDir(), "history")
	p := lab.Start(a.t, e2e.Command{Env: a.environment(), Args: []string{
		"check", "--for=15s", "--clients=4", "--rate=20", "--keep", "--history", history, "--endpoint", strings.Join(a.endpoints(), ","),
	}})
	e2e.Eventually(a.t, e2e.ShortTimeout, "check loads", func() error {
		if info, err := os.Stat(history); err != nil || info.Size() < 2<<10 {
			return errors.Join(errors.New("its history is short"), err)
		}
		return nil
	})
	return func() {
		if code := p.Wait(a.t, e2e.LongTimeout); code != 0 {
			a.t.Errorf("check ended with %d", code)
		}
	}
}

// finish reads all that was written, and sees that the site is closed to others.
func (a *application) finish() {
	c, lost := a.client(0), 0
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
		a.take(e2e.Step{Commands: "cartwheel get counted 1 --endpoint http://" + n.HTTP, WantLines: []string{"... requires TLS; ..."}})
		a.take(e2e.Step{Commands: "CARTWHEEL_TOKEN_FILE= cartwheel get counted 1 --endpoint " + n.HTTP, WantLines: []string{"... requires a token..."}})
		awaitNoUDP(a.t, n.Peer)
	}
	for _, p := range a.lives {
		expectNoToken(a.t, "a log", p.Stderr.String(), a.read("admin.token"))
	}
}

// expectPresentCertificates compares what the nodes show with what the operator has made last.
func (s *site) expectPresentCertificates() {
	for _, n := range s.nodes {
		conn, err := tls.Dial("tcp", n.HTTP, trusting(s.read("ca", "ca.crt")))
		if err != nil {
			s.t.Fatal(err)
		}
		made, _ := pem.Decode([]byte(s.read(n.Name, "node.crt")))
		if shown := conn.ConnectionState().PeerCertificates[0]; !slices.Equal(shown.Raw, made.Bytes) {
			s.t.Errorf("%s still shows the certificate %X", n.Name, shown.SerialNumber)
		}
		conn.Close()
	}
}

func TestSecureRunningCluster(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "jq")
	a := &application{site: newSite(t, "insecure: true")}
	for _, n := range a.nodes {
		a.systemctl("start", n.Name)
	}
	for _, n := range a.nodes {
		n.AwaitReady(t)
		n.AwaitAlive(t, len(a.nodes))
		if noUDP(n.Peer) == nil {
			t.Errorf("the test does not see the UDP socket of %s", n.Name)
		}
	}
	a.follow("Secure a running cluster")
	a.finish()
}

func TestSecureNewClusterAndReplacements(t *testing.T) {
	t.Parallel()
	a := &application{site: newSite(t, "certs: /etc/cartwheel/certs")}
	for _, step := range a.steps("Secure a new cluster") {
		a.take(step)
	}
	a.take(e2e.Step{Commands: "cartwheel status --check --watch && cp ca/ca.crt first.crt"})
	for _, heading := range []string{"Renew a certificate", "Rotate the CA"} {
		before := a.read("a", "node.crt")
		a.follow(heading)
		if a.read("a", "node.crt") == before {
			t.Errorf("%q has made no certificate", heading)
		}
		a.expectPresentCertificates()
	}
	a.take(e2e.Step{Commands: "cartwheel status --ca first.crt", WantLines: []string{"... is signed by an unknown CA ..."}})
	a.follow("Rotate a token")
	a.finish()
}
