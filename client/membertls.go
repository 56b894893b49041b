package client

import "time"

// MemberTLS describes a member's TLS mode and certificates. Serial, Expires, Issuer and ValidFrom
// describe the member's own certificate, and the fields that start with Authority describe its
// certificate authority (CA).
type MemberTLS struct {
	Mode             string    `json:"mode"` // "plain", "prefer" or "require"
	Serial           string    `json:"serial"`
	Expires          time.Time `json:"expires"`
	Issuer           string    `json:"issuer"`
	AuthorityExpires time.Time `json:"authority_expires"`
	Trusts           []string  `json:"trusts"` // the names of trusted CAs
	// ReloadError says why the member rejected its current certificate files, if it did.
	ReloadError string `json:"reload_error"`
	// PlainClients has the time of each host's last request without TLS, in "prefer" mode.
	PlainClients map[string]time.Time `json:"plain_clients"`

	ValidFrom          time.Time `json:"valid_from,omitzero"`
	AuthorityValidFrom time.Time `json:"authority_valid_from,omitzero"`
	HTTPValidFrom      time.Time `json:"http_valid_from,omitzero"` // zero without --http-cert
	HTTPExpires        time.Time `json:"http_expires,omitzero"`    // zero without --http-cert
}
