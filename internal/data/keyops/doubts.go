package keyops

// DoubtfulWriteWarnings are the warnings with which a write is applied, but may not have had exactly the requested effect.
// The commands recognize them by their text, also from nodes of another release, so the texts must not change.
var DoubtfulWriteWarnings = []string{
	partialReadWarning, nothingReplacedWarning, mayOverwriteWarning, shortReadWarning, shortRetryWarning,
}

// shortRetryWarning comes only from the PreviousRelease, where this release fails with unconfirmedText.
const shortRetryWarning = "This write has already been applied, but fewer owners than w have confirmed it, so a read may miss it."
