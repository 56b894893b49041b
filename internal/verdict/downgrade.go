package verdict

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
		d.Reasons = []string{"the members are changing, which that version cannot do: ask again when the ring is settled"}
	case c.Uses.RingFormat > 1:
		d.Reasons = []string{"the ring has format 2, which that version refuses: " +
			"the cluster was formed with certificates, replaced a member, or went on alone"}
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
		"that version has neither TLS nor tokens: switch them off first")
	add(c.Uses.TTL || c.who(func(r *Report) bool { return r.Setup.Expiring }) != "",
		"values expire here: that version shows them after their end, and gives new ones no end")
	add(c.Uses.Reaped, "tombstones were reaped: keep the present data directories, as an older copy would bring deleted keys back")
	var unknown []string
	for _, m := range c.byName() {
		if r := m.says(); r == nil && !(m.Alive && m.Older) || r != nil && r.Setup.Uncounted {
			unknown = append(unknown, m.Name)
		}
	}
	add(len(unknown) > 0, "it is not known yet what is in use on "+some(unknown))
	return limits
}
