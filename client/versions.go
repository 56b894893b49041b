package client

// Versions says what the members run.
type Versions struct {
	Text      string    `json:"text"` // which version runs on which members
	Mixed     bool      `json:"mixed"`
	Downgrade Downgrade `json:"downgrade"`
}

// Downgrade says whether the members could go back to an earlier version.
type Downgrade struct {
	To      string   `json:"to"`      // the oldest version that comes into question
	State   string   `json:"state"`   // "open", "limited" or "closed"
	Reasons []string `json:"reasons"` // why it is not open
}
