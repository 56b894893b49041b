package certs

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
)

// Config says where a node's certificates are, and which node they must identify.
type Config struct {
	Dir       string
	Name      string // the node's name
	Mode      Mode   // defaults to Require
	PeerNames string // host name pattern for nodes whose certificates have no cartwheel:// URI

	HTTPCert, HTTPKey string // files of a separate certificate for the HTTP port; optional
}

// Store holds the certificates that a running node currently uses. It is safe for concurrent use.
type Store struct {
	cfg      Config
	updateMu sync.Mutex // serializes the updates of current
	current  atomic.Pointer[state]
}

// state is a snapshot of a Store. It is immutable once it has been published in Store.current.
type state struct {
	Bundle
	mode       Mode
	self       Identity
	cluster    string // UUID from the first certificate or from the ring; a reload never changes it
	generation uint64
	caValidity Validity
	httpBundle Bundle // empty without Config.HTTPCert
	keyPair    tls.Certificate
	httpConfig *tls.Config
}

// Open loads and verifies a node's certificate directory. An error names the file and its problem.
func Open(cfg Config) (*Store, error) {
	s := &Store{cfg: cfg}
	s.current.Store(&state{mode: cmp.Or(cfg.Mode, Require)})
	if _, err := s.Reload(); err != nil {
		return nil, err
	}
	return s, nil
}

// Reload reads the files again and reports whether anything changed. The node's certificate and the
// HTTP certificate are replaced independently: if the files of one are invalid, the store keeps the
// previous version of that one.
func (s *Store) Reload() (changed bool, err error) {
	s.updateMu.Lock()
	defer s.updateMu.Unlock()
	next := *s.current.Load()
	for _, load := range []func(Config, time.Time) (bool, error){next.loadNodeCertificate, next.loadHTTPCertificate} {
		loaded, loadErr := load(s.cfg, time.Now())
		if loadErr != nil { // Retry once, because Kubernetes may have swapped the directory between the reads of two files.
			loaded, loadErr = load(s.cfg, time.Now())
		}
		changed, err = changed || loaded, cmp.Or(err, loadErr)
	}
	if changed && len(next.Chain) > 0 {
		next.httpConfig = newHTTPConfig(next.Bundle, next.httpBundle)
		s.current.Store(&next)
	}
	return changed, err
}

// Files returns the paths of the files that Reload reads.
func (s *Store) Files() []string {
	certificate, key := keyPairPaths(s.cfg.Dir, RoleNode)
	files := []string{certificate, key, filepath.Join(s.cfg.Dir, AuthorityFile)}
	if s.cfg.HTTPCert != "" {
		files = append(files, s.cfg.HTTPCert, s.cfg.HTTPKey)
	}
	return files
}

// loadNodeCertificate reads the node's certificate directory. If the content has changed, it
// verifies the content and stores it in st. After an error, st is unchanged.
func (st *state) loadNodeCertificate(cfg Config, now time.Time) (changed bool, err error) {
	b, err := ReadBundle(cfg.Dir, RoleNode)
	if err != nil || b.equal(st.Bundle) {
		return false, err
	}
	next := *st
	if err := next.acceptBundle(b, cfg, now); err != nil {
		return false, fmt.Errorf("%s: %w", cfg.certificateFile(), err)
	}
	*st = next
	return true, nil
}

func (c Config) certificateFile() string {
	certificate, _ := keyPairPaths(c.Dir, RoleNode)
	return certificate
}

// acceptBundle verifies a bundle in the same way as the node's peers will, and stores it in st. The
// check keeps a node from switching to a certificate that locks it out of the cluster. After an
// error, st may be partly modified.
func (st *state) acceptBundle(b Bundle, cfg Config, now time.Time) (err error) {
	if st.self, err = nodeIdentity(b.Chain[0], st.cluster, cfg.PeerNames); err != nil {
		return err
	}
	if !identifiesNode(b.Chain[0], cfg.Name, cfg.PeerNames) {
		return fmt.Errorf("the certificate was issued for node %s, but this node is %s", st.self.Name, cfg.Name)
	}
	st.self.Name = cfg.Name
	for _, use := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		if st.caValidity, err = b.verifyChain(now, use); err != nil {
			return err
		}
	}
	st.Bundle, st.keyPair = b, b.Certificate()
	st.cluster = cmp.Or(st.cluster, st.self.Cluster)
	st.generation++
	return nil
}

// SetCluster records the cluster UUID from the node's ring. It fails if the node's certificate was
// issued for another cluster.
func (s *Store) SetCluster(uuid string) error {
	s.updateMu.Lock()
	defer s.updateMu.Unlock()
	next := *s.current.Load()
	if next.cluster != "" && next.cluster != uuid {
		return fmt.Errorf("%s was issued for cluster %s, but this node belongs to cluster %s; "+
			`create certificates with "cartwheel certs init --cluster %[3]s"`, s.cfg.certificateFile(), next.cluster, uuid)
	}
	next.cluster = uuid
	s.current.Store(&next)
	return nil
}

// SetMode sets the TLS mode and reports whether it changed.
func (s *Store) SetMode(m Mode) (changed bool) {
	s.updateMu.Lock()
	defer s.updateMu.Unlock()
	next := *s.current.Load()
	if next.mode == m {
		return false
	}
	next.mode = m
	next.generation++
	s.current.Store(&next)
	return true
}

// Mode returns the current TLS mode, or Plain if s is nil.
func (s *Store) Mode() Mode {
	if s == nil {
		return Plain
	}
	return s.current.Load().mode
}

// Identity returns the identity in the node's certificate, or the zero Identity if s is nil.
func (s *Store) Identity() Identity {
	if s == nil {
		return Identity{}
	}
	return s.current.Load().self
}

// Generation returns a counter that increases whenever the node's certificate, the trusted CAs or
// the mode change.
func (s *Store) Generation() uint64 { return s.current.Load().generation }

// NodeCertificate returns the node's certificate, and the validity period of the CA certificate
// that it depends on.
func (s *Store) NodeCertificate() (c *x509.Certificate, authority Validity) {
	st := s.current.Load()
	return st.Chain[0], st.caValidity
}

// Authorities returns the CAs that the node trusts. The caller must not modify the slice.
func (s *Store) Authorities() []*x509.Certificate { return s.current.Load().Authorities }
