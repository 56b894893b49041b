package verdict

import "cmp"

func (r *Report) tlsMode() string  { return cmp.Or(r.TLS, &TLS{Mode: "plain"}).Mode }
func (r *Report) authMode() string { return cmp.Or(r.Auth, &Auth{Mode: "off"}).Mode }

// access looks for open doors. Certificates that end and tokens that differ are findings of [Judge].
func (d *doctor) access() {
	d.where(func(r *Report) bool { return r.Setup.Exposed && r.tlsMode() != "require" }, Trouble, "no_tls",
		"TLS is not required on %s: whoever reaches the peer port can act as a member, and traffic can be read on its way",
		`make certificates with "cartwheel certs init", and change over to --tls require`)
	d.where(func(r *Report) bool { return r.Setup.Exposed && r.authMode() != "require" }, Trouble, "no_tokens",
		"tokens are not required on %s: whoever reaches the HTTP port can read and delete everything",
		`make tokens with "cartwheel token add", and change over to --auth require`)
}
