package client

// Versions reports which versions of Cartwheel the members run.
type Versions struct {
	Text string `json:"text"` // a human-readable summary
	// Mixed is true if the members run different versions.
	Mixed     bool      `json:"mixed"`
	Downgrade Downgrade `json:"downgrade"`
}

// Downgrade reports whether the members can be downgraded to an earlier version.
type Downgrade struct {
	// To is the version that the report is about.
	To string `json:"to"`
	// State is "open" if the members can simply be restarted with that version, "limited" if that
	// version lacks a feature that may be in use, and "closed" if it cannot run this cluster.
	State string `json:"state"`
	// Reasons lists the obstacles to a downgrade.
	Reasons []string `json:"reasons"`
}
