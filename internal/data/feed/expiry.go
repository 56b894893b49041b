package feed

import (
	"context"
	"errors"
	"slices"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/data/index"
	"cartwheel/internal/data/props"
	"cartwheel/storage"
)

// Each member logs the expiries of its own replicas, which it takes from the store's index of expiry times. A renewal
// leaves a deleted entry in that index, and a search from the start would pass all of those. A member therefore normally
// searches only the entries of the second that has just begun, which passes each deleted entry once.

const (
	// maxMissedSeconds is how many seconds a member searches one by one, before it prefers a search from the start.
	maxMissedSeconds = 60
	// buildSearchSeconds is the time between two searches from the start while the index is being built.
	buildSearchSeconds = 15
)

// expiryState is what decides whether an index of expiry times may have got entries for past seconds.
type expiryState struct {
	index storage.IndexState
	// A new owner's copies are not logged, and their source may have left before it had logged their expiry.
	ringVersion uint64
}

// expirySearch is a member's progress in one index of expiry times. All times are seconds in Unix time.
type expirySearch struct {
	index storage.IndexID
	// through is the last second that the current search covers, or that the previous one has covered.
	through     int64
	isFromStart bool
	resumeAt    string // where the current search continues, or "" if it has finished

	// These two fields describe the last search from the start.
	startedAt    int64
	startedState expiryState
}

// advance chooses the next search, unless the current one is unfinished. It reports whether there is anything to search.
func (e *expirySearch) advance(now int64, state expiryState) (isDue bool) {
	switch {
	case e.resumeAt != "":
	case e.mustSearchFromStart(now, state):
		e.through, e.isFromStart = now, true
		e.startedAt, e.startedState = now, state
	case e.through < now:
		e.through, e.isFromStart = e.through+1, false
	default:
		return false
	}
	return true
}

func (e *expirySearch) mustSearchFromStart(now int64, state expiryState) bool {
	isClockSetBack := now < e.through
	isFarBehind := now-e.through > maxMissedSeconds
	if isClockSetBack || isFarBehind {
		return true
	}

	hasSearchedRecently := now-e.startedAt < buildSearchSeconds
	return state != e.startedState && (state.index.Ready || !hasSearchedRecently)
}

// entries selects the next entries of the current search.
func (e *expirySearch) entries() storage.DueEntries {
	due := storage.DueEntries{Index: e.index, From: e.resumeAt, NameIfDue: func(key string) string {
		if second, name := index.ParseExpiryEntry(key); second <= e.through {
			return name
		}
		return ""
	}}
	if !e.isFromStart {
		due.Prefix = index.ExpiryPrefix(e.through)
	}
	return due
}

// runExpiryLog logs the expiries at the start of each second, until ctx is done.
func (s *Service) runExpiryLog(ctx context.Context) {
	var searches map[props.Scope]*expirySearch
	var searched *retentions // the logs that searches is for
	for ctx.Err() == nil {
		// An expiry leaves the index when it is logged, so one that a fast clock has logged would have no event in time.
		if s.cfg.View().Clock.Confirm() != nil {
			_ = timeutil.Sleep(ctx, time.Second) // The loop checks ctx.
			continue
		}

		if _, logs := s.currentLogs(); logs != searched {
			searches, searched = searchesOf(logs, searches), logs
		}
		second := s.cfg.Now().Truncate(time.Second)
		err := s.logExpiries(ctx, searches, second)
		// The store has already logged that it is full or has failed.
		if err != nil && ctx.Err() == nil && !errors.Is(err, storage.ErrNotWritten) {
			s.cfg.Logger.Warn("could not add expired values to the change logs; will retry", "err", err)
		}

		untilNextSecond := second.Add(time.Second).Sub(s.cfg.Now())
		_ = timeutil.Sleep(ctx, min(untilNextSecond, time.Second)) // The loop checks ctx.
	}
}

// searchesOf returns a search for each change log, which continues the previous one if there is one.
func searchesOf(retention *retentions, previous map[props.Scope]*expirySearch) map[props.Scope]*expirySearch {
	searches := make(map[props.Scope]*expirySearch, retention.Len())
	for scope := range retention.All {
		if searches[scope] = previous[scope]; searches[scope] == nil {
			searches[scope] = &expirySearch{index: index.ExpiryID(scope)}
		}
	}
	return searches
}

// logExpiries logs the values that have expired by the given second. The logs take turns, and it returns when the next
// second begins, so that a mass expiry in one bucket does not delay the others.
func (s *Service) logExpiries(ctx context.Context, searches map[props.Scope]*expirySearch, second time.Time) (err error) {
	var unfinished []*expirySearch
	for _, search := range searches {
		unfinished = append(unfinished, search)
	}

	for len(unfinished) > 0 && ctx.Err() == nil {
		unfinished = slices.DeleteFunc(unfinished, func(search *expirySearch) bool {
			hasSearched, stepErr := s.logNextExpiries(search, second.Unix())
			if stepErr != nil {
				err = stepErr
			}
			return !hasSearched
		})
		if s.cfg.Now().Unix() != second.Unix() {
			break
		}
	}
	return err
}

// logNextExpiries takes one step of a search. After an error, the next call repeats that step.
func (s *Service) logNextExpiries(search *expirySearch, now int64) (hasSearched bool, err error) {
	state, exists := s.cfg.Store.IndexState(search.index)
	next := *search
	if !exists || !next.advance(now, expiryState{state, s.cfg.View().Ring.Version()}) {
		return false, nil
	}

	if next.resumeAt, err = s.cfg.Store.LogExpiries(next.entries()); err != nil {
		return false, err
	}
	*search = next
	return true, nil
}
