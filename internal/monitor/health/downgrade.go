package health

// Downgrade says whether the members could go back to [FirstVersion].
type Downgrade struct {
	To      string   `json:"to"`
	State   string   `json:"state"`   // one of the three below
	Reasons []string `json:"reasons"` // why it is not open; never nil
}

// The states of a downgrade.
const (
	DowngradeOpen    = "open"    // restart the members with that version
	DowngradeLimited = "limited" // that version opens the data, and lacks something that the cluster uses or may use
	DowngradeClosed  = "closed"  // that version cannot run this ring
)

// Uses is what every member knows of things that the first version lacks.
type Uses struct {
	RingFormat int  // of the present document
	TTL        bool // a bucket or a type has one
	Reaped     bool // tombstones have been reaped
}

func downgrade(c Cluster) Downgrade {
	d := Downgrade{To: FirstVersion, State: DowngradeClosed}
	switch {
	case c.Changing:
		d.Reasons = []string{"Version 0.1.0 does not support membership changes. Check again when the current change has finished."}
	case c.Uses.RingFormat > 1:
		d.Reasons = []string{"Version 0.1.0 cannot read this ring (format 2). A cluster uses that format once it has been bootstrapped with certificates, " +
			"has replaced a member, or has removed members without a majority."}
	default:
		if d.State, d.Reasons = DowngradeOpen, downgradeLimits(c); len(d.Reasons) > 0 {
			d.State = DowngradeLimited
		}
	}
	return d
}

func downgradeLimits(c Cluster) []string {
	limits := []string{}
	add := func(applies bool, text string) {
		if applies {
			limits = append(limits, text)
		}
	}
	add(c.who(func(r *Report) bool { return r.tlsMode() != "plain" || r.authMode() != "off" }) != "",
		"Version 0.1.0 supports neither TLS nor tokens. Turn them off before you downgrade.")
	add(c.Uses.TTL || c.who(func(r *Report) bool { return r.Setup.Expiring }) != "",
		"This cluster uses expiry. Version 0.1.0 would return expired values, and would store new values without an expiry time.")
	add(c.Uses.Reaped,
		"Tombstones have been reaped. Keep the current data directories, because an older snapshot would resurrect deleted keys.")
	var unknown []string
	for _, m := range c.byName() {
		if r := m.says(); r == nil && !(m.Alive && m.Older) || r != nil && r.Setup.Uncounted {
			unknown = append(unknown, m.Name)
		}
	}
	add(len(unknown) > 0, "It is not known yet whether newer features are in use on "+some(unknown)+".")
	return limits
}
