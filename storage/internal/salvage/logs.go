package salvage

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/dgraph-io/badger/v4/y"

	"cartwheel/internal/base/fsync"
	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/guard"
	"cartwheel/storage/internal/sector"
)

// logFile describes the commits in a write-ahead log. Their timestamps are consecutive.
type logFile struct {
	name        string
	first, last uint64 // 0 if the log has no commit
	hasAnchor   bool
	ingested    []uint64 // see IngestedTableKey
}

// describeLog describes a log whose data consists of the header and complete transactions.
func describeLog(name string, data []byte) logFile {
	l := logFile{name: name}
	for at := logHeaderBytes; at < len(data); {
		n, _ := parseLogEntry(data[at:])
		key, value := splitLogEntry(data[at:])
		l.last = y.ParseTs(key)
		l.first = cmp.Or(l.first, l.last)
		l.hasAnchor = l.hasAnchor || guard.IsAnchor(key)
		if id, ok := ingestedTableIn(key, value); ok {
			l.ingested = append(l.ingested, id)
		}
		at += n
	}
	return l
}

// splitLogEntry returns the key and the value of a valid entry (see parseLogEntry).
func splitLogEntry(entry []byte) (key, value []byte) {
	rest := entry[2:]
	var numbers [3]uint64 // key length, value length, expiry
	for i := range numbers {
		number, size := binary.Uvarint(rest)
		numbers[i], rest = number, rest[size:]
	}
	return rest[:numbers[0]], rest[numbers[0]:][:numbers[1]]
}

// lastCommitAfter follows the logs from the given commit, and returns the last commit before a gap or their end.
func lastCommitAfter(logs []logFile, after uint64) uint64 {
	if next := slices.IndexFunc(logs, func(l logFile) bool { return l.first <= after+1 && after < l.last }); next >= 0 {
		return lastCommitAfter(logs, logs[next].last)
	}
	return after
}

// removeFlushedLogs removes the logs that have no commit after the timestamp flushed, and returns the other logs that have
// commits. Badger keeps a flushed log while an iterator is open, and a copy of the directory may have older logs still.
// Replaying such a log would put old values above their delete markers, or bring them back after the markers are gone.
//
// If keep is set, the logs are quarantined, because they may have the records of a lost table.
func (v Salvager) removeFlushedLogs(logs []logFile, flushed uint64, keep bool) (unflushed []logFile, err error) {
	for _, l := range logs {
		switch {
		case l.last == 0: // Badger deletes an empty log.
		case l.last > flushed:
			unflushed = append(unflushed, l)
		case keep:
			err = v.MoveToQuarantine(l.name)
		default:
			err = os.Remove(filepath.Join(v.Dir, l.name))
		}
		if err != nil {
			return nil, fmt.Errorf("remove a flushed log: %w", err)
		}
	}
	return unflushed, fsync.Path(v.Dir)
}

// repairLogs repairs and describes all write-ahead logs.
func (v Salvager) repairLogs() (logs []logFile, err error) {
	entries, err := os.ReadDir(v.Dir)
	if err != nil {
		return nil, fmt.Errorf("read database directory: %w", err)
	}
	wasOpen := false
	for _, e := range entries {
		wasOpen = wasOpen || e.Name() == OpenMarkerFile
		number, isLog := strings.CutSuffix(e.Name(), disk.LogSuffix)
		if !isLog {
			continue
		}

		// Another program has made a file such as ._00001.mem. Nothing is lost, but Badger does not start next to that file.
		if _, err := strconv.ParseUint(number, 10, 63); err != nil {
			if err := v.MoveToQuarantine(e.Name()); err != nil {
				return nil, err
			}
			continue
		}

		valid, err := v.repairLog(e.Name())
		if err != nil {
			return nil, err
		}
		logs = append(logs, describeLog(e.Name(), valid))
	}
	if wasOpen && len(logs) == 0 {
		v.ReportLoss("*"+disk.LogSuffix, errors.New("the database was not closed cleanly, and its write-ahead log is missing or empty"))
	}
	return logs, nil
}

// repairLog truncates a corrupt write-ahead log to its valid transactions, resets a corrupt
// encryption key id, and quarantines the original file. It does not change a valid log. repairLog
// reports a truncation as data loss, and removes a log that has no valid transaction. It returns the valid prefix.
func (v Salvager) repairLog(name string) (valid []byte, err error) {
	data, err := v.Sectors.ReadFile(filepath.Join(v.Dir, name))
	if err != nil && !errors.Is(err, sector.ErrBad) {
		return nil, fmt.Errorf("read log: %w", err)
	}
	end, corrupt := validLogLength(data)
	corrupt = corrupt || err != nil // The disk could not read the rest.
	// Logs are never encrypted, so a nonzero encryption key id is corrupt.
	hasKeyID := len(data) >= 8 && !isAllZero(data[:8])
	if !corrupt && !hasKeyID {
		return data[:end], nil
	}
	if hasKeyID {
		// Reset the id to 0, or Badger would look for that key.
		clear(data[:8])
	}
	if corrupt {
		v.ReportLoss(name, fmt.Errorf("only the first %d bytes of the file are readable", end))
	}
	if end <= logHeaderBytes {
		// No transaction is left. Badger creates a new log.
		return nil, v.MoveToQuarantine(name)
	}
	return data[:end], v.replaceFile(name, data[:end])
}
