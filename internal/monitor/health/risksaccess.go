package health

import "cmp"

func (r *Report) tlsMode() string  { return cmp.Or(r.TLS, &TLS{Mode: "plain"}).Mode }
func (r *Report) authMode() string { return cmp.Or(r.Auth, &Auth{Mode: "off"}).Mode }

// access looks for open doors. Certificates that end and tokens that differ are findings of [Judge].
func (d *doctor) access() {
	d.where(func(r *Report) bool { return r.Setup.Exposed && r.tlsMode() != "require" }, Trouble, "no_tls",
		"TLS is not required on %s, so anyone who can reach the peer port can act as a member, and traffic can be intercepted",
		`create certificates with "cartwheel certs init", then switch to --tls require`)
	d.where(func(r *Report) bool { return r.Setup.Exposed && r.authMode() != "require" }, Trouble, "no_tokens",
		"tokens are not required on %s, so anyone who can reach the HTTP port can read and delete all data",
		`create tokens with "cartwheel token add", then switch to --auth require`)
}
