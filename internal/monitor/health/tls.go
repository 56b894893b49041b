package health

import (
	"fmt"
	"time"
)

// Kinds of findings about what a member has read from its files.
const (
	Certificate = "certificate" // a member's certificate or authority ends soon, or its new files are refused
	Settings    = "settings"    // a member has refused its new settings
)

// renewWithin returns how long before its expiry a certificate needs an operator: a tenth of its lifetime, and at most
// 30 days. Automatic renewal normally happens earlier. deploy/prometheus/alerts.yml has the same rule.
func renewWithin(from, until time.Time) time.Duration {
	const most = 30 * 24 * time.Hour
	if from.IsZero() { // older releases do not report the start
		return most
	}
	return min(until.Sub(from)/10, most)
}

// TLS is what a member with certificates says of them.
type TLS struct {
	Mode             string               `json:"mode"`
	Serial           string               `json:"serial"`
	Expires          time.Time            `json:"expires"`
	Issuer           string               `json:"issuer"`
	AuthorityExpires time.Time            `json:"authority_expires"`
	Trusts           []string             `json:"trusts"`                  // names of its first authorities
	ReloadError      string               `json:"reload_error,omitempty"`  // why it does not use the files that are there now
	PlainClients     map[string]time.Time `json:"plain_clients,omitempty"` // when hosts last came without TLS

	ValidFrom          time.Time `json:"valid_from,omitzero"`
	AuthorityValidFrom time.Time `json:"authority_valid_from,omitzero"`
	HTTPValidFrom      time.Time `json:"http_valid_from,omitzero"` // zero without --http-cert
	HTTPExpires        time.Time `json:"http_expires,omitzero"`
}

// Expiry returns the findings about a member's certificate and authority that have ended or end soon.
func (t *TLS) Expiry(member string, now time.Time) (found []Finding) {
	check := func(what string, from, end time.Time, do string) {
		left := end.Sub(now)
		if left > renewWithin(from, end) {
			return
		}
		verb := "expires"
		if left < 0 {
			verb = "expired"
		}
		found = append(found, Finding{State: Trouble, Kind: Certificate, Member: member, Do: do,
			What: fmt.Sprintf("the %s of %s %s on %s", what, member, verb, end.UTC().Format("2006-01-02 15:04 UTC"))})
	}
	check("certificate", t.ValidFrom, t.Expires, `renew it, for example with "cartwheel certs node `+member+` --renew", and copy it to the node`)
	check("CA certificate", t.AuthorityValidFrom, t.AuthorityExpires,
		`replace the certificate authority as described in "cartwheel certs authority --help"`)
	if !t.HTTPExpires.IsZero() {
		check("HTTP certificate", t.HTTPValidFrom, t.HTTPExpires, "renew it, and replace the files that --http-cert and --http-key name")
	}
	return found
}

// files judges what a member has made of its settings and certificates.
func (j *judge) files(member string, r *Report) {
	if r.SettingsError != "" {
		j.add(Finding{State: Trouble, Kind: Settings, Member: member, Do: "fix the settings and send SIGHUP again",
			What: member + " rejected the new settings and still uses the previous ones: " + r.SettingsError})
	}
	if r.TLS == nil {
		return
	}
	if r.TLS.ReloadError != "" {
		j.add(Finding{State: Trouble, Kind: Certificate, Member: member, Do: "fix the certificate files, or the node's next start will fail",
			What: member + " rejected the new certificates and still uses the previous ones: " + r.TLS.ReloadError})
	}
	j.findings = append(j.findings, r.TLS.Expiry(member, j.Now)...)
}

// tls returns what the members say of their certificates, by name.
func (c Cluster) tls() map[string]*TLS {
	said := map[string]*TLS{}
	for _, m := range c.Members {
		if m.Report != nil && m.Report.TLS != nil {
			said[m.Name] = m.Report.TLS
		}
	}
	return said
}
