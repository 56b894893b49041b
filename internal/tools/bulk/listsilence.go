package bulk

// This file has the pure rule for a list that has fallen silent. Riak keeps the connection of a
// list open when one of its nodes fails, and never finishes that list. A healthy Riak is just as
// silent while it scans the keys of other buckets, so silence alone must never end a list.

// silentChecks is the number of consecutive checks after which silence or an outage has an effect.
const silentChecks = 4

// listCheck is the result of one periodic check of a list.
type listCheck int

const (
	listAdvances     listCheck = iota // data has arrived since the previous check
	silentAndHealthy                  // no data has arrived, and Riak's primaries respond
	silentInOutage                    // no data has arrived, and a primary does not respond
)

// listAction is what the import does after a check.
type listAction int

const (
	keepWaiting listAction = iota
	repeatList             // send the request again, in place of any earlier repeat
	giveUpList
)

// listSilence summarizes the checks of one list.
type listSilence struct {
	silent     int  // consecutive checks without data
	outages    int  // consecutive checks with silentInOutage
	isRepeated bool // a repeat has started since the last outage
}

// after returns the state and the action that follow a check. Even a Riak that seems healthy gets
// one repeat, because a node may have restarted between two checks.
func (s listSilence) after(check listCheck) (listSilence, listAction) {
	if check == listAdvances {
		return listSilence{isRepeated: s.isRepeated}, keepWaiting
	}

	s.silent++
	if check == silentInOutage {
		s.outages++
		s.isRepeated = false
		if s.outages == silentChecks {
			return s, giveUpList
		}
		return s, keepWaiting
	}

	s.outages = 0
	if s.isRepeated || s.silent < silentChecks {
		return s, keepWaiting
	}
	s.isRepeated = true
	return s, repeatList
}
