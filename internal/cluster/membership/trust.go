package membership

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"log/slog"
	"time"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/base/metric"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/base/worker"
	"cartwheel/internal/cluster/transport"
	"cartwheel/ring"
)

// ReasonWrongName is the reason for rejecting a member that presents another node's certificate.
const ReasonWrongName = "name"

// Trust implements [transport.Trust]. It accepts a peer that has a valid certificate of this cluster,
// unless the ring shows that the peer was removed or that the certificate belongs to another member.
//
// Chain and Keys may be set after the transport has been created, but before it starts.
type Trust struct {
	Certs *certs.Store
	Chain *Chain
	Keys  *Keys
}

// Mode returns the current TLS mode.
func (t *Trust) Mode() transport.Mode { return transport.Mode(t.Certs.Mode()) }

// TLS returns the configuration for connections between nodes.
func (t *Trust) TLS() *tls.Config {
	cfg := t.Certs.PeerTLS()
	cfg.VerifyConnection = nil // Check verifies the peer instead.
	return cfg
}

// Generations returns one number that changes with the certificates or the mode, and one that changes
// with the ring or the known keys. The transport then reconnects, or checks its peers again.
func (t *Trust) Generations() (certificates, rules uint64) {
	if doc := t.Chain.Document(); doc != nil {
		rules = doc.Version + t.Keys.Digest()
	}
	return t.Certs.Generation(), rules
}

// Check returns the reason to reject a peer that presents a certificate chain and claims a uuid, or
// nil to accept the peer. It records the public key of an accepted member in t.Keys. Without a ring
// or a uuid, it checks only the certificates.
func (t *Trust) Check(chain []*x509.Certificate, uuid string) *transport.Refusal {
	id, err := t.Certs.VerifyPeer(chain)
	if err != nil {
		reason := certs.ReasonAuthority
		if r, ok := errors.AsType[*certs.Refusal](err); ok {
			reason = r.Reason
		}
		return &transport.Refusal{Reason: reason, Text: err.Error()}
	}
	doc := t.Chain.Document()
	if doc == nil || uuid == "" {
		return nil
	}
	key := sha256.Sum256(chain[0].RawSubjectPublicKeyInfo)
	credential := Credential{
		UUID: uuid, Name: cmp.Or(t.findMemberName(chain[0], uuid, doc), id.Name),
		Key: hex.EncodeToString(key[:16]), Expires: chain[0].NotAfter,
	}
	switch removed, err := t.Keys.Admit(doc, credential); {
	case removed:
		return &transport.Refusal{Reason: transport.ReasonRemoved, Text: err.Error()}
	case err != nil:
		return &transport.Refusal{Reason: ReasonWrongName, Text: err.Error()}
	}
	return nil
}

// findMemberName returns the name of a member that the certificate identifies, or "". If there are
// several, it prefers the member with the given uuid.
func (t *Trust) findMemberName(c *x509.Certificate, uuid string, doc *ring.Document) (name string) {
	for _, m := range doc.Members {
		if (name == "" || m.UUID == uuid) && t.Certs.Identifies(c, m.Name) {
			name = m.Name
		}
	}
	return name
}

// Worker returns the background job that saves the keys learned in handshakes, so that a handshake
// never waits for the disk. The job calls publish when there are new keys for gossip to spread.
func (k *Keys) Worker(publish func(), log *slog.Logger) worker.Worker {
	return worker.Worker{Name: "peer-keys", Run: func(ctx context.Context) error {
		var published uint64
		for ctx.Err() == nil {
			_ = timeutil.Sleep(ctx, time.Second) // After a cancellation, the keys are saved one last time.
			digest := k.Digest()
			if err := k.Save(); err != nil {
				log.Warn("could not save the public keys of the members; will retry", "err", err)
			}
			if digest != published {
				published = digest
				publish()
			}
		}
		return nil
	}}
}

// RefusalMetrics returns the number of rejected peer connections for every possible reason.
func RefusalMetrics(t *transport.Transport) (samples []metric.Sample) {
	counts, _ := t.Refusals()
	for _, reason := range []string{
		transport.ReasonPlain, transport.ReasonHandshake, certs.ReasonMissing, certs.ReasonAuthority, certs.ReasonDate, certs.ReasonRole,
		certs.ReasonCluster, ReasonWrongName, transport.ReasonRemoved, transport.ReasonByPeer,
	} {
		samples = append(samples, metric.Sample{
			Name: "peers_refused_total", Help: "Rejected connections between nodes, by reason. " +
				"The reason by_peer means that the other node rejected this node.",
			Labels: map[string]string{"reason": reason}, Value: float64(counts[reason]),
		})
	}
	return samples
}
