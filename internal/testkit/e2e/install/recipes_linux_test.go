package install

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"cartwheel/internal/testkit/e2e"
)

// setUpRecipeTest marks the test as parallel and returns a fakeKubernetes that can run pods. It
// skips the test unless "make test-install" runs it.
func setUpRecipeTest(t *testing.T) *fakeKubernetes {
	t.Helper()
	if os.Getenv("CARTWHEEL_E2E_PACKAGES") == "" {
		t.Skip("the Kubernetes recipes take minutes: make test-install runs them")
	}
	t.Parallel()
	k := newFakeKubernetes(t)
	k.prepareHosts()
	return k
}

func TestInstallKubernetesRecipes(t *testing.T) {
	k := setUpRecipeTest(t)
	k.runSession(slices.Concat(k.manualSteps("Kubernetes"), k.manualSteps("Start the cluster")))
	k.checkOperations()
}

func TestInstallKubernetesWithCertManager(t *testing.T) {
	k := setUpRecipeTest(t)
	setup := k.manualSteps("Use cert-manager")
	last := len(setup) - 1 // The last step fetches the CA certificate.
	k.runSession(slices.Concat(setup[:last], k.manualSteps("Start the cluster"), setup[last:]))
	serial := issueCertificates(t, k.dir)
	k.reconcile()
	for _, p := range k.pods[:3] {
		e2e.Eventually(t, e2e.ShortTimeout, "the renewed certificate is loaded", func() error { return p.Stderr.CheckContains(fmt.Sprintf("%X", serial.Bytes())) })
	}
	k.checkOperations("cartwheel certs", " secret ")
}

// checkOperations follows the manual's recipes for a running cluster, except for the commands that
// contain one of the given texts.
func (k *fakeKubernetes) checkOperations(without ...string) {
	t := k.t
	k.runSession(k.manualSteps("Connect to the pods"))
	k.runCommand("cartwheel put carts anna milk")
	first := k.pods[0]
	k.runSession(slices.Concat(k.manualSteps("Replace a lost volume"), k.manualSteps("Scale up", without...)))
	if len(k.exited) > 0 {
		t.Fatalf("a container has exited:\n%s", k.exited[0].Stderr.String())
	}

	// Kubernetes restarts the node that has left on its old volume, until the operator scales down.
	down := k.manualSteps("Scale down", without...)
	k.runSession(down[:2])
	e2e.Eventually(t, e2e.ShortTimeout, "the pod that has left exits twice", func() error {
		if k.reconcile(); len(k.exited) < 2 {
			return fmt.Errorf("it has exited %d times", len(k.exited))
		}
		return nil
	})
	if err := k.exited[1].Stderr.CheckContains("this node was removed from the cluster"); err != nil || k.exited[0].ExitCode() != 0 {
		t.Errorf("the pod first exited with code %d, and then: %v", k.exited[0].ExitCode(), err)
	}
	k.runSession(slices.Concat(down[2:], k.manualSteps("Scale up again", without...)))

	// With two lost volumes, the replacements wait until the operator accepts the risk.
	k.runCommand("for pod in cartwheel-{2,3}; do kubectl delete pvc data-$pod; kubectl delete pod $pod; done")
	for _, pod := range []string{"cartwheel-2", "cartwheel-3"} {
		k.runCommand("cartwheel cluster status", "a new node named "+pod+" is waiting...")
		k.runCommand("cartwheel cluster replace " + pod + " --yes")
	}
	k.runCommand("cartwheel cluster status", "waiting: ...")
	k.runCommand("cartwheel cluster remove cartwheel-2 cartwheel-3 --force --yes")
	k.runCommand("kubectl rollout status statefulset/cartwheel")
	k.runCommand("cartwheel status --check --watch", "...  healthy: all 4 members are up and nothing needs repair")
	k.runCommand("cartwheel get carts anna", "milk")
	if k.pods[0] != first {
		t.Error("the first pod was restarted")
	} else if err := first.Stderr.CheckContains("/cluster/change/replace?member=cartwheel-2"); err != nil {
		t.Errorf("the audit log lacks the replacement: %v", err)
	}
}

// issueCertificates imitates cert-manager. It creates the CA's secret if that is missing, and writes the secret of the
// pods with a new key. It returns the serial number of the pods' certificate.
func issueCertificates(t *testing.T, dir string) *big.Int {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	read := func(name string) []byte {
		data, err := os.ReadFile(filepath.Join(dir, "secret-cartwheel-ca", name))
		check(err)
		block, _ := pem.Decode(data)
		return block.Bytes
	}
	var serial *big.Int
	for document := range strings.SplitSeq(lab.ReadFile(t, "deploy/kubernetes/cert-manager/certificates.yaml"), "\n---\n") {
		var resource struct{ Spec certificateSpec }
		check(yaml.Unmarshal([]byte(document), &resource))
		secret := filepath.Join(dir, "secret-"+resource.Spec.Secret)
		if _, err := os.Stat(secret); resource.Spec.Secret == "" || resource.Spec.IsCA && err == nil {
			continue
		}
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		check(err)
		template := resource.Spec.template()
		issuer, issuerKey := template, key
		if !template.IsCA {
			issuer, err = x509.ParseCertificate(read("tls.crt"))
			check(err)
			issuerKey, err = x509.ParseECPrivateKey(read("tls.key"))
			check(err)
		}
		certificate, err := x509.CreateCertificate(rand.Reader, template, issuer, key.Public(), issuerKey)
		check(err)
		private, err := x509.MarshalECPrivateKey(key)
		check(err)
		check(os.MkdirAll(secret, 0o700))
		write := func(name, kind string, der []byte) {
			e2e.WriteFile(t, filepath.Join(secret, name), string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})))
		}
		write("tls.crt", "CERTIFICATE", certificate)
		write("tls.key", "EC PRIVATE KEY", private)
		write("ca.crt", "CERTIFICATE", read("tls.crt"))
		serial = template.SerialNumber
	}
	return serial
}

// certificateSpec has the fields of a cert-manager Certificate that the manifest uses.
type certificateSpec struct {
	Secret     string `yaml:"secretName"`
	IsCA       bool   `yaml:"isCA"`
	CommonName string `yaml:"commonName"`
	Duration   time.Duration
	Usages     []string
	Addresses  []string `yaml:"ipAddresses"`
	Names      []string `yaml:"dnsNames"`
}

func (s certificateSpec) template() *x509.Certificate {
	const defaultDuration = 90 * 24 * time.Hour
	now := time.Now()
	c := &x509.Certificate{
		SerialNumber: big.NewInt(now.UnixNano()), Subject: pkix.Name{CommonName: s.CommonName}, DNSNames: s.Names,
		NotBefore: now, NotAfter: now.Add(max(s.Duration, defaultDuration)),
		IsCA: s.IsCA, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature,
	}
	if s.IsCA {
		c.KeyUsage |= x509.KeyUsageCertSign
	}
	for _, address := range s.Addresses {
		c.IPAddresses = append(c.IPAddresses, net.ParseIP(address))
	}
	for name, usage := range map[string]x509.ExtKeyUsage{"server auth": x509.ExtKeyUsageServerAuth, "client auth": x509.ExtKeyUsageClientAuth} {
		if slices.Contains(s.Usages, name) {
			c.ExtKeyUsage = append(c.ExtKeyUsage, usage)
		}
	}
	return c
}
