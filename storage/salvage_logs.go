package storage

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4/y"

	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/guard"
)

// logFile describes the commits in a write-ahead log. Their timestamps are consecutive.
type logFile struct {
	name        string
	first, last uint64 // 0 if the log has no commit
	hasAnchor   bool
}

// describeLog describes a log whose data consists of the header and complete transactions.
func describeLog(name string, data []byte) logFile {
	l := logFile{name: name}
	for at := logHeaderBytes; at < len(data); {
		n, _ := parseLogEntry(data[at:])
		key := keyOfLogEntry(data[at:])
		l.last = y.ParseTs(key)
		if l.first == 0 {
			l.first = l.last
		}
		l.hasAnchor = l.hasAnchor || guard.IsAnchor(key)
		at += n
	}
	return l
}

// keyOfLogEntry returns the key of a valid entry (see parseLogEntry).
func keyOfLogEntry(entry []byte) []byte {
	rest := entry[2:]
	length, _ := binary.Uvarint(rest)
	for range 3 {
		_, size := binary.Uvarint(rest)
		rest = rest[size:]
	}
	return rest[:length]
}

// logsReplace reports whether the logs have every commit of the found tables that is newer than the timestamp after.
func logsReplace(logs []logFile, found map[uint64]tableFile, after uint64) bool {
	for {
		next := slices.IndexFunc(logs, func(l logFile) bool { return l.first <= after+1 && after < l.last })
		if next < 0 {
			break
		}
		after = logs[next].last
	}
	for _, t := range found {
		if t.newest > after {
			return false
		}
	}
	return true
}

// removeFlushedLogs removes the logs that have no commit after the timestamp flushed, and returns the other logs that have
// commits. Badger keeps a flushed log while an iterator is open, and a copy of the directory may have older logs still.
// Replaying such a log would put old values above their delete markers, or bring them back after the markers are gone.
//
// If keep is set, the logs are quarantined, because they may have the records of a lost table.
func (v salvager) removeFlushedLogs(logs []logFile, flushed uint64, keep bool) (unflushed []logFile, err error) {
	for _, l := range logs {
		switch {
		case l.last == 0: // Badger deletes an empty log.
		case l.last > flushed:
			unflushed = append(unflushed, l)
		case keep:
			err = v.moveToQuarantine(l.name)
		default:
			err = os.Remove(filepath.Join(v.dir, l.name))
		}
		if err != nil {
			return nil, fmt.Errorf("remove a flushed log: %w", err)
		}
	}
	return unflushed, disk.Sync(v.dir)
}
