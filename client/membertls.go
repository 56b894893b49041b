package client

import "time"

// MemberTLS is what a member says of its certificates.
type MemberTLS struct {
	Mode             string               `json:"mode"` // "plain", "prefer" or "require"
	Serial           string               `json:"serial"`
	Expires          time.Time            `json:"expires"`
	Issuer           string               `json:"issuer"`
	AuthorityExpires time.Time            `json:"authority_expires"`
	Trusts           []string             `json:"trusts"`        // names of authorities
	ReloadError      string               `json:"reload_error"`  // why it does not use the files that are there now
	PlainClients     map[string]time.Time `json:"plain_clients"` // under "prefer": when hosts last came without TLS

	// Older releases leave the following times zero.
	ValidFrom          time.Time `json:"valid_from,omitzero"`
	AuthorityValidFrom time.Time `json:"authority_valid_from,omitzero"`
	HTTPValidFrom      time.Time `json:"http_valid_from,omitzero"` // zero without --http-cert
	HTTPExpires        time.Time `json:"http_expires,omitzero"`    // zero without --http-cert
}
