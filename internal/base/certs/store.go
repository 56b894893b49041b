package certs

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Config says where a node's certificates are, and whose they must be.
type Config struct {
	Dir       string
	Name      string // of the node
	Mode      Mode   // Require
	PeerNames string // pattern of the host names of nodes whose certificates have no cartwheel:// name

	HTTPCert, HTTPKey string // files of a separate certificate for the HTTP port; optional
}

// Store has the certificates that a node uses now. It is safe for concurrent use.
type Store struct {
	cfg      Config
	changing sync.Mutex // held while the next state is made
	now      atomic.Pointer[state]
}

// state never changes once a Store has it.
type state struct {
	Bundle
	mode       Mode
	self       Identity
	cluster    string // of the first certificate or of the ring; no later file changes it
	generation uint64
	authority  Validity
	forHTTP    Bundle // empty without Config.HTTPCert
	pair       tls.Certificate
	http       *tls.Config
}

// Open reads a node's directory. The error names the file and what is wrong with it.
func Open(cfg Config) (*Store, error) {
	s := &Store{cfg: cfg}
	s.now.Store(&state{mode: cmp.Or(cfg.Mode, Require)})
	if _, err := s.Reload(); err != nil {
		return nil, err
	}
	return s, nil
}

// Reload reads the files again and reports whether the store took something new. The node's certificate and the HTTP
// certificate are replaced independently: the one whose files have an error stays as it was.
func (s *Store) Reload() (changed bool, err error) {
	s.changing.Lock()
	defer s.changing.Unlock()
	next := *s.now.Load()
	for _, take := range []func(Config, time.Time) (bool, error){next.takeNode, next.takeHTTP} {
		taken, failed := take(s.cfg, time.Now())
		if failed != nil { // Kubernetes may have swapped the whole directory between the reads of two files
			taken, failed = take(s.cfg, time.Now())
		}
		changed, err = changed || taken, cmp.Or(err, failed)
	}
	if changed && len(next.Chain) > 0 {
		next.http = httpTLS(next.Bundle, next.forHTTP)
		s.now.Store(&next)
	}
	return changed, err
}

// takeNode reads the node's directory. After an error, st is unchanged.
func (st *state) takeNode(cfg Config, now time.Time) (changed bool, err error) {
	b, err := ReadBundle(cfg.Dir, RoleNode)
	if err != nil || b.equal(st.Bundle) {
		return false, err
	}
	next := *st
	if err := next.take(b, cfg, now); err != nil {
		return false, fmt.Errorf("%s: %w", cfg.certificateFile(), err)
	}
	*st = next
	return true, nil
}

func (c Config) certificateFile() string {
	certificate, _ := paths(c.Dir, RoleNode)
	return certificate
}

// take judges a bundle as the peers will, so that a node never locks itself out.
func (st *state) take(b Bundle, cfg Config, now time.Time) (err error) {
	if st.self, err = nodeOf(b.Chain[0], st.cluster, cfg.PeerNames); err != nil {
		return err
	}
	if !identifies(b.Chain[0], cfg.Name, cfg.PeerNames) {
		return fmt.Errorf("the certificate was issued for node %s, but this node is %s", st.self.Name, cfg.Name)
	}
	st.self.Name = cfg.Name
	for _, use := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		if st.authority, err = b.vouchedUntil(now, use); err != nil {
			return err
		}
	}
	st.Bundle, st.pair = b, b.Certificate()
	st.cluster = cmp.Or(st.cluster, st.self.Cluster)
	st.generation++
	return nil
}

// SetCluster tells the store the uuid of the node's ring. It fails if the certificate is of another cluster.
func (s *Store) SetCluster(uuid string) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	next := *s.now.Load()
	if next.cluster != "" && next.cluster != uuid {
		return fmt.Errorf("%s was issued for cluster %s, but this node belongs to cluster %s; "+
			`create certificates with "cartwheel certs init --cluster %[3]s"`, s.cfg.certificateFile(), next.cluster, uuid)
	}
	next.cluster = uuid
	s.now.Store(&next)
	return nil
}

// SetMode changes the mode and reports whether it was another.
func (s *Store) SetMode(m Mode) (changed bool) {
	s.changing.Lock()
	defer s.changing.Unlock()
	next := *s.now.Load()
	if next.mode == m {
		return false
	}
	next.mode = m
	next.generation++
	s.now.Store(&next)
	return true
}

// Mode returns the present mode. That of a nil store is Plain.
func (s *Store) Mode() Mode {
	if s == nil {
		return Plain
	}
	return s.now.Load().mode
}

// Identity returns what the node's own certificate says. That of a nil store is empty.
func (s *Store) Identity() Identity {
	if s == nil {
		return Identity{}
	}
	return s.now.Load().self
}

// Generation grows with every change of the certificate, the authorities or the mode.
func (s *Store) Generation() uint64 { return s.now.Load().generation }

// Own returns the node's certificate, and the validity of the CA certificate that it depends on.
func (s *Store) Own() (c *x509.Certificate, authority Validity) {
	st := s.now.Load()
	return st.Chain[0], st.authority
}

// Authorities returns those that the node trusts. The caller must not change the list.
func (s *Store) Authorities() []*x509.Certificate { return s.now.Load().Authorities }
