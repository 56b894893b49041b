package crdt

import (
	"time"

	"cartwheel/vclock"
)

// A replica cannot tell from its own record whether an expired state was renewed elsewhere, or whether the operations that a
// context names still exist. In these two cases, its coordinator first asks all members for their copies and hints of the
// key, and the replica merges them. That read is a survey.

// Survey describes the survey that has preceded an update.
type Survey struct {
	Began int64 // in Unix milliseconds, by the clock of the replica that has asked for the survey
	Reach Reach
}

// Reach says which of the operations from before a survey the replica now has.
type Reach uint8

const (
	NoSurvey        Reach = iota
	SomeOperations        // the members that have not replied could form a write quorum
	AllAcknowledged       // those members are too few for a write quorum
	AllOperations         // every member has replied
)

// SurveyFirstError rejects an update that needs a [Survey]. Nothing was changed.
type SurveyFirstError struct {
	Now int64 // the value for Survey.Began
}

func (*SurveyFirstError) Error() string {
	return "crdt: the key must be read from all members before this operation"
}

// surveyInterval spaces the surveys of a value that has already started again. Those surveys only free space, and a busy key
// would otherwise ask all members at every update for as long as two members fail to reply.
const surveyInterval = 10 * time.Second

// isSurveyDue reports whether an update is the object's first one in the current surveyInterval.
func isSurveyDue(o vclock.Object, now time.Time) bool {
	return o.LatestTime().Wall().Before(now.Truncate(surveyInterval))
}

// check returns an error unless the update can be applied after this survey. mayDiscard says that the update should try to
// discard dormant states.
func (s Survey) check(mayDiscard, isContextAhead bool, now time.Time) error {
	if s.Reach == NoSurvey && (mayDiscard || isContextAhead) {
		return &SurveyFirstError{Now: now.UnixMilli()}
	}

	// Operations that no member has were deleted and reaped, so nothing of them is left to remove.
	if isContextAhead && s.Reach != AllOperations {
		return errContextAhead
	}
	return nil
}

var errContextAhead = newError(ErrBehind, "the context includes updates that the reachable nodes do not have, so nothing was removed; "+
	"read the key again and use the new context, or retry when all members are up")
