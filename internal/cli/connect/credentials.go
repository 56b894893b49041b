package connect

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/base/smallfile"
	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/exit"
)

// credentialFiles holds the global flags for TLS and tokens. The flags name files instead of taking
// secrets, because every user of a machine can see a command line.
type credentialFiles struct{ ca, token, cert, key string }

// credentials holds the trusted CA, the client certificate and the token of a command.
type credentials struct {
	tls   *tls.Config // nil if neither a CA nor a client certificate was given
	token string
}

func (c *credentialFiles) addFlags(f *pflag.FlagSet) {
	f.StringVar(&c.ca, "ca", "", "`file` with the cluster's CA certificate (environment: "+config.CAVariable+")")
	f.StringVar(&c.token, "token-file", "",
		"`file` with your token (environment: "+config.TokenFileVariable+", or the token itself in "+config.TokenVariable+")")
	f.StringVar(&c.cert, "cert", "", "`file` with your client certificate (environment: "+config.CertVariable+")")
	f.StringVar(&c.key, "cert-key", "", "`file` with the private key for --cert (environment: "+config.CertKeyVariable+")")
}

// rejectForServers returns a usage error if "serve" or "dev" is given client credentials. Otherwise
// "serve --cert ..." would start a node that only seems to be protected.
func (c credentialFiles) rejectForServers(cmd *cobra.Command) error {
	instead := map[string]string{"cartwheel serve": "--certs DIR and --tokens FILE", "cartwheel dev": "--secure"}[cmd.CommandPath()]
	if instead == "" || c == (credentialFiles{}) {
		return nil
	}
	return exit.Usagef("--ca, --cert, --cert-key and --token-file are only for commands that connect to a node; for %s, use %s", cmd.Name(), instead)
}

// read loads the credentials that the flags name. For each flag that is not set, it falls back to
// the environment.
func (c *credentialFiles) read() (creds credentials, err error) {
	variable := func(name string) string { return strings.TrimSpace(os.Getenv(name)) }
	if c.token == "" {
		creds.token = variable(config.TokenVariable)
	}
	if file := cmp.Or(c.token, variable(config.TokenFileVariable)); file != "" && creds.token == "" {
		if creds.token, err = readToken(file); err != nil {
			return credentials{}, err
		}
	}
	creds.tls, err = readTLS(cmp.Or(c.ca, variable(config.CAVariable)),
		cmp.Or(c.cert, variable(config.CertVariable)), cmp.Or(c.key, variable(config.CertKeyVariable)))
	return creds, err
}

// warnOfClientCertificate arranges for warn to be called once if a node is likely to reject the
// client certificate, because the node's TLS alert includes neither a name nor a date. The
// certificate is still presented: the node's clock decides whether it is valid, and the node's log
// should name its holder.
func (c credentials) warnOfClientCertificate(warn func(text string)) {
	if c.tls == nil || c.tls.GetClientCertificate == nil {
		return
	}
	var once sync.Once
	getCertificate := c.tls.GetClientCertificate
	c.tls.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		pair, err := getCertificate(request)
		if fault := clientCertificateFault(pair, request, time.Now()); fault != "" {
			once.Do(func() { warn("the certificate of " + certs.Holder(pair.Leaf) + " " + fault) })
		}
		return pair, err
	}
}

// readToken returns the token in a file, which must contain exactly one.
func readToken(file string) (string, error) {
	text, err := readCredential("token", file)
	if err != nil {
		return "", err
	}
	words := strings.Fields(string(text))
	if len(words) != 1 {
		return "", fmt.Errorf(`%s must contain exactly one token, as printed by "cartwheel token add"`, file)
	}
	return words[0], nil
}

// readTLS builds a TLS configuration from the PEM files with the CA certificate, the client
// certificate and its private key. Each name may be empty, but cert and key must be given together.
// It returns nil if all three are empty.
func readTLS(ca, cert, key string) (*tls.Config, error) {
	if ca == "" && cert == "" && key == "" {
		return nil, nil
	}
	config := &tls.Config{}
	if ca != "" {
		text, err := readPEM("CA certificate", ca)
		if err != nil {
			return nil, err
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s contains no PEM certificate; pass the cluster's ca.crt with --ca", ca)
		}
	}
	if cert != "" || key != "" {
		pair, err := readKeyPair(cert, key)
		if err != nil {
			return nil, err
		}
		// With the Certificates field, crypto/tls would silently withhold a certificate from a CA
		// that the node does not list.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return config, nil
}

// readKeyPair loads a client certificate and its private key from the PEM files at the paths cert
// and key. Both paths are required.
func readKeyPair(cert, key string) (tls.Certificate, error) {
	if cert == "" || key == "" {
		return tls.Certificate{}, errors.New("a client certificate needs both --cert and --cert-key")
	}
	certText, certErr := readPEM("certificate", cert)
	keyText, keyErr := readPEM("key", key)
	if err := errors.Join(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(certText, keyText)
	if err != nil {
		return pair, fmt.Errorf("%s and %s are not a matching certificate and private key: %w", cert, key, err)
	}
	return pair, nil
}

// readPEM reads a PEM file, and returns an error if the file is truncated. what names
// the content in error messages.
func readPEM(what, file string) ([]byte, error) {
	text, err := readCredential(what, file)
	if err != nil {
		return nil, err
	}
	return text, certs.CheckPEM(file, text)
}

// maxCredentialBytes limits the size of a credential file. It is several times the size of a
// system's CA bundle.
const maxCredentialBytes = 4 << 20

// readCredential returns the text of a file after [certs.Tidy]. It rejects a path that fails
// [config.CheckPath], and a file above maxCredentialBytes. what names the content in error
// messages.
func readCredential(what, file string) (text []byte, err error) {
	if err := config.CheckPath(what+" file", file); err != nil {
		return nil, err
	}
	text, err = smallfile.Read(file, maxCredentialBytes)
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		name, _, _ := strings.Cut(file, "\n") // a private key may have been pasted in place of its file name
		return nil, fmt.Errorf("read the %s from the file %s: %w", what, name, e.Err)
	}
	if len(text) > maxCredentialBytes {
		return nil, fmt.Errorf("%s is larger than %d MiB, which is too large for a %s file", file, maxCredentialBytes>>20, what)
	}
	return certs.Tidy(text), err
}

// clientCertificateFault explains why the node that sent request will reject the client
// certificate. It returns "" if it finds no reason.
func clientCertificateFault(pair *tls.Certificate, request *tls.CertificateRequestInfo, now time.Time) string {
	switch c := pair.Leaf; {
	case c == nil: // a GODEBUG setting can leave Leaf unset
	case now.Before(c.NotBefore) || now.After(c.NotAfter):
		fault, advice := errmsg.CertificateFault(x509.CertificateInvalidError{Cert: c, Reason: x509.Expired}, now)
		return fault + "; " + advice
	case request.SupportsCertificate(pair) != nil:
		return fmt.Sprintf("is signed by the CA %q, which is not in the node's ca.crt", c.Issuer.CommonName)
	}
	return ""
}
