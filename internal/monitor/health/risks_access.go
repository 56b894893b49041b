package health

import "cmp"

// tlsMode returns the member's TLS mode, or "plain" if it has reported none.
func (r *Report) tlsMode() string { return cmp.Or(r.TLS, &TLS{Mode: "plain"}).Mode }

// authMode returns the member's authentication mode, or "off" if it has reported none.
func (r *Report) authMode() string { return cmp.Or(r.Auth, &Auth{Mode: "off"}).Mode }

// checkAccessControl adds a risk for members that listen beyond loopback without requiring TLS or
// tokens. Expiring certificates and differing tokens are findings of [Evaluate] instead.
func (rc *riskChecker) checkAccessControl() {
	rc.addIfAny(func(r *Report) bool { return r.Setup.Exposed && r.tlsMode() != "require" }, Degraded, "no_tls",
		"TLS is not required on %s, so anyone who can reach the peer port can act as a member, and traffic can be intercepted",
		`create certificates with "cartwheel certs init", then switch to --tls require`)
	rc.addIfAny(func(r *Report) bool { return r.Setup.Exposed && r.authMode() != "require" }, Degraded, "no_tokens",
		"tokens are not required on %s, so anyone who can reach the HTTP port can read and delete all data",
		`create tokens with "cartwheel token add", then switch to --auth require`)
}
