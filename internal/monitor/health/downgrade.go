package health

// Downgrade reports whether the members can be downgraded to [FirstVersion].
type Downgrade struct {
	To      string   `json:"to"`
	State   string   `json:"state"`   // DowngradeOpen, DowngradeLimited or DowngradeClosed
	Reasons []string `json:"reasons"` // the obstacles to a downgrade; never nil
}

// The states of a downgrade.
const (
	DowngradeOpen    = "open"    // the members can simply be restarted with the old version
	DowngradeLimited = "limited" // the old version can open the data, but lacks a feature that may be in use
	DowngradeClosed  = "closed"  // the old version cannot run this ring
)

// FeatureUse records the cluster-wide use of features that version 0.1.0 lacks.
type FeatureUse struct {
	RingFormat int  // the format of the current ring document
	TTL        bool // a bucket or bucket type has a TTL
	Reaped     bool // tombstones have been reaped
}

// assessDowngrade determines whether c can be downgraded to [FirstVersion], and lists the
// obstacles. If the ring rules that version out, the reasons also name the oldest version that can run the ring.
func assessDowngrade(c Cluster) Downgrade {
	d := Downgrade{To: FirstVersion, State: DowngradeClosed}
	oldest := "0.2.0"
	switch {
	case c.Features.RingFormat > 3:
		d.Reasons = []string{"This cluster has changed its N, or counts N per zone. Version 0.7.0 and earlier versions cannot read its ring (format 4)."}
		return d
	case c.Features.RingFormat > 2:
		oldest = "0.4.0"
		d.Reasons = []string{"This cluster has a consistent bucket type. Releases without consistent types cannot read its ring (format 3), " +
			"and a consistent type cannot be removed."}
	case c.Changing:
		d.Reasons = []string{"Version 0.1.0 does not support membership changes. Check again when the current change has finished."}
	case c.Features.RingFormat > 1:
		d.Reasons = []string{"Version 0.1.0 cannot read this ring (format 2). A cluster uses that format once it has been bootstrapped with certificates, " +
			"has replaced a member, or has removed members without a majority."}
	default:
		if d.State, d.Reasons = DowngradeOpen, downgradeLimits(c); len(d.Reasons) > 0 {
			d.State = DowngradeLimited
		}
		return d
	}
	d.Reasons = append(d.Reasons, "The ring still allows a downgrade to "+oldest+" or later. See docs/operate/upgrades.md for the steps and restrictions.")
	d.Reasons = append(d.Reasons, blobFileLimits(c)...)
	return d
}

// blobFileLimits returns a message if members have blob files.
func blobFileLimits(c Cluster) []string {
	names := c.namesMatching(func(r *Report) bool { return r.Setup.BlobFiles })
	if names == "" {
		return nil
	}
	return []string{"Large values are in blob files on " + names + ", which versions before 0.6.0 cannot read. " +
		"Restart each such node with --blob-files=false before you downgrade to such a version."}
}

// downgradeLimits returns one message for each feature in use that [FirstVersion] lacks, and one
// for the members whose use of such features is unknown. The result is never nil.
func downgradeLimits(c Cluster) []string {
	limits := []string{}
	add := func(applies bool, text string) {
		if applies {
			limits = append(limits, text)
		}
	}
	add(c.namesMatching(func(r *Report) bool { return r.tlsMode() != "plain" || r.authMode() != "off" }) != "",
		"Version 0.1.0 supports neither TLS nor tokens. Turn them off before you downgrade.")
	add(c.Features.TTL || c.namesMatching(func(r *Report) bool { return r.Setup.Expiring }) != "",
		"This cluster uses expiry. Version 0.1.0 would return expired values, and would store new values without an expiry time.")
	add(c.Features.Reaped,
		"Tombstones have been reaped. Downgrade only with the current data directories, because version 0.1.0 would resurrect deleted keys from an older snapshot.")
	limits = append(limits, blobFileLimits(c)...)
	var unknown []string
	for _, m := range c.membersByName() {
		if r := m.currentReport(); r == nil && !(m.Alive && m.PredatesReports) || r != nil && r.Setup.ExpiringUnknown {
			unknown = append(unknown, m.Name)
		}
	}
	add(len(unknown) > 0, "It is not known yet whether newer features are in use on "+abbreviateList(unknown)+".")
	return limits
}
