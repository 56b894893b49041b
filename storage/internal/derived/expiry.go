package derived

import (
	"cartwheel/storage/internal/engine"
)

// An expiry changes what a read returns, but no record. An index of expiry times therefore serves as a queue: when an entry
// is due, the store moves it from the index to the record's change log. Both happen in one commit, and the log entry comes
// first, so a crash can repeat an expiry, but cannot lose one.

// LoggedExpiry is the version of a log entry which says that a value of the record has expired.
const LoggedExpiry uint64 = 1 << 62

// DueEntries selects the first entries of an index of expiry times.
type DueEntries struct {
	Index IndexID
	// The selected keys start with Prefix, and are at least Prefix+From. Without a prefix, the search
	// passes all deleted entries up to the first one that is not due.
	// All prefixes of one index must have the same length.
	Prefix, From string
	// NameIfDue returns the name of an entry's record, or "" to select neither this entry nor any later one.
	NameIfDue func(key string) string
}

func (d *Data) LogExpiries(due DueEntries) (resumeAt string, err error) {
	if isEmpty, err := d.isKnownEmpty(due.Index, due.Prefix); isEmpty || err != nil {
		return "", err
	}
	return d.logDueEntries(due)
}

func (d *Data) logDueEntries(due DueEntries) (resumeAt string, err error) {
	var entries []IndexEntry
	var names []string
	err = d.scanEntries(due.Index, due.Prefix, due.From, func(rest []byte, _ engine.Snapshot) bool {
		if len(entries) == deleteStepKeys {
			resumeAt = string(rest)
			return false
		}

		key := due.Prefix + string(rest)
		name := due.NameIfDue(key)
		if name == "" {
			return false
		}
		entries = append(entries, IndexEntry{due.Index, key})
		names = append(names, name)
		return true
	})
	if err != nil || len(entries) == 0 {
		return "", err
	}

	return resumeAt, d.moveToLogs(entries, names)
}

// moveToLogs logs an expiry for each name, and deletes the index entries.
func (d *Data) moveToLogs(entries []IndexEntry, names []string) error {
	keys := make([][]byte, len(entries))
	for i, e := range entries {
		keys[i] = e.databaseKey()
	}
	if err := d.admitDeletion(keys); err != nil {
		return err
	}

	nameOf := func(i int) string { return names[i] }
	versionOf := func(int) (uint64, bool) { return LoggedExpiry, true }
	return d.writeDerived(func(w *engine.Batch) error {
		logs, err := d.LogChanges(w, len(names), nameOf, versionOf)
		if err != nil {
			return err
		}
		if err := deleteDerived(w, keys); err != nil {
			return err
		}
		if err := w.Commit(); err != nil {
			return err
		}

		d.PublishLogs(logs)
		return nil
	})
}
