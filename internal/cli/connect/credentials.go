package connect

import (
	"bytes"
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

// credentialFiles are the global flags for TLS and tokens. No flag takes a secret itself: all users see a command line.
type credentialFiles struct{ ca, token, cert, key string }

// credentials say whom a command trusts, and who it is.
type credentials struct {
	tls   *tls.Config // nil: neither an authority nor a certificate was named
	token string
}

func (c *credentialFiles) addFlags(f *pflag.FlagSet) {
	f.StringVar(&c.ca, "ca", "", "`file` with the cluster's CA certificate (environment: "+config.CAVariable+")")
	f.StringVar(&c.token, "token-file", "",
		"`file` with your token (environment: "+config.TokenFileVariable+", or the token itself in "+config.TokenVariable+")")
	f.StringVar(&c.cert, "cert", "", "`file` with your client certificate (environment: "+config.CertVariable+")")
	f.StringVar(&c.key, "cert-key", "", "`file` with the private key for --cert (environment: "+config.CertKeyVariable+")")
}

// rejectForServers keeps "serve --cert ..." from starting a node that only seems to be protected.
func (c credentialFiles) rejectForServers(cmd *cobra.Command) error {
	instead := map[string]string{"cartwheel serve": "--certs DIR and --tokens FILE", "cartwheel dev": "--secure"}[cmd.CommandPath()]
	if instead == "" || c == (credentialFiles{}) {
		return nil
	}
	return exit.Usagef("--ca, --cert, --cert-key and --token-file are only for commands that connect to a node; for %s, use %s", cmd.Name(), instead)
}

// read reads what the flags name, or else the environment.
func (c *credentialFiles) read() (found credentials, err error) {
	variable := func(name string) string { return strings.TrimSpace(os.Getenv(name)) }
	if c.token == "" {
		found.token = variable(config.TokenVariable)
	}
	if file := cmp.Or(c.token, variable(config.TokenFileVariable)); file != "" && found.token == "" {
		if found.token, err = readToken(file); err != nil {
			return credentials{}, err
		}
	}
	found.tls, err = readTLS(cmp.Or(c.ca, variable(config.CAVariable)),
		cmp.Or(c.cert, variable(config.CertVariable)), cmp.Or(c.key, variable(config.CertKeyVariable)))
	return found, err
}

// warnOfClientCertificate lets warn say, once, what a node will find wrong with the client's certificate: the node's alert has no name
// and no date. The certificate is shown all the same, since the node's clock decides, and its log should name the holder.
func (c credentials) warnOfClientCertificate(warn func(text string)) {
	if c.tls == nil || c.tls.GetClientCertificate == nil {
		return
	}
	var once sync.Once
	own := c.tls.GetClientCertificate
	c.tls.GetClientCertificate = func(asked *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		pair, err := own(asked)
		if fault := clientCertificateFault(pair, asked, time.Now()); fault != "" {
			once.Do(func() { warn("the certificate of " + certs.Holder(pair.Leaf) + " " + fault) })
		}
		return pair, err
	}
}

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
		// With Certificates, crypto/tls would silently hold back one of another authority.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return config, nil
}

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

func readPEM(what, file string) ([]byte, error) {
	text, err := readCredential(what, file)
	if err != nil {
		return nil, err
	}
	text = certs.Tidy(text)
	return text, certs.CheckWhole(file, text)
}

// maxCredentialBytes is several times a system's bundle of authorities. A longer file is refused.
const maxCredentialBytes = 4 << 20

// readCredential returns the ASCII characters of a file. Tokens and PEM have no others, so that undoes UTF-16 and
// byte-order marks.
func readCredential(what, file string) (text []byte, err error) {
	if err := config.CheckPath(what+" file", file); err != nil {
		return nil, err
	}
	text, err = smallfile.Read(file, maxCredentialBytes)
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		name, _, _ := strings.Cut(file, "\n") // a key may stand in place of its file's name
		return nil, fmt.Errorf("read the %s from the file %s: %w", what, name, e.Err)
	}
	if len(text) > maxCredentialBytes {
		return nil, fmt.Errorf("%s is larger than %d MiB, which is too large for a %s file", file, maxCredentialBytes>>20, what)
	}
	return bytes.Map(func(r rune) rune {
		if r == 0 || r > '~' {
			return -1
		}
		return r
	}, text), err
}

// clientCertificateFault returns what is wrong with the client's own certificate for the node that asks for it, or "".
func clientCertificateFault(pair *tls.Certificate, asked *tls.CertificateRequestInfo, now time.Time) string {
	switch c := pair.Leaf; {
	case c == nil: // GODEBUG may have it so
	case now.Before(c.NotBefore) || now.After(c.NotAfter):
		fault, advice := errmsg.CertificateFault(x509.CertificateInvalidError{Cert: c, Reason: x509.Expired}, now)
		return fault + "; " + advice
	case asked.SupportsCertificate(pair) != nil:
		return fmt.Sprintf("is signed by the CA %q, which is not in the node's ca.crt", c.Issuer.CommonName)
	}
	return ""
}
