package props

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"cartwheel/vclock"
)

// All members must use one default for allow_mult, or one member would discard the siblings that another keeps. The
// members' settings therefore only propose a value, and the cluster records its default next to the flags:
//
//   - In round 1, any member records what it sees, and true wins, because it discards nothing.
//   - Each later round needs the same setting on all members, so a single member changes nothing.
//
// Each value has a register whose time is the last round that chose that value. Like a flag, the register has no content,
// so every release replicates it and includes it in backups. See docs/design/membership.md#bucket-properties.

const (
	allowMultName = "allow_mult"

	// defaultAllowMultPrefix and a value form the name of a stored register, which must not change.
	defaultAllowMultPrefix = "default_allow_mult_"

	firstRound vclock.Time = 1
)

// allowMultChoice is a recorded default of allow_mult. Its round is 0 if no default is recorded.
type allowMultChoice struct {
	allowMult bool
	round     vclock.Time
}

func allowMultRegister(allowMult bool) string {
	return defaultAllowMultPrefix + strconv.FormatBool(allowMult)
}

// allowMultChoice returns the default that the state of flagsKey records.
func (s state) allowMultChoice() allowMultChoice {
	keeps := s.props[allowMultRegister(true)].time
	discards := s.props[allowMultRegister(false)].time
	return allowMultChoice{allowMult: keeps >= discards, round: max(keeps, discards)}
}

// next returns the choice that follows from the settings of some members, which are all members if isComplete is set.
func (c allowMultChoice) next(settings []bool, isComplete bool) allowMultChoice {
	anyKeeps := slices.Contains(settings, true)
	anyDiscards := slices.Contains(settings, false)
	isUnanimous := isComplete && anyKeeps != anyDiscards
	isProvisional := c.round <= firstRound

	switch {
	case isProvisional && anyKeeps:
		return allowMultChoice{allowMult: true, round: firstRound}
	case isProvisional && isUnanimous:
		return allowMultChoice{allowMult: false, round: firstRound + 1}
	case c.round == 0 && anyDiscards:
		return allowMultChoice{allowMult: false, round: firstRound}
	case isUnanimous && anyKeeps != c.allowMult:
		return allowMultChoice{allowMult: anyKeeps, round: c.round + 1}
	}
	return c
}

// DefaultAllowMult returns allow_mult for the buckets of the default type that do not set it.
func (s *Set) DefaultAllowMult() bool { return s.defaults.AllowMult }

// ChooseDefaultAllowMult returns the delta that records the default of allow_mult, or nil if the record is current.
// settings holds the settings of the members that are up, and isComplete says that those are all members.
func (s *Set) ChooseDefaultAllowMult(settings []bool, isComplete bool) []byte {
	current := s.flags().allowMultChoice()
	next := current.next(settings, isComplete)
	if next == current {
		return nil
	}

	chosen := register{stamp: stamp{time: next.round, node: flagStamp.node}}
	flags := state{props: map[string]register{allowMultRegister(next.allowMult): chosen}}
	return encodeDocument([][]byte{encodeBucket(flagsKey, flags)})
}

// flags returns the state of flagsKey.
func (s *Set) flags() state {
	if e := s.entry(flagsKey); e != nil {
		return e.state
	}
	return state{}
}

// adoptDefaultAllowMult makes the recorded default the default of s, and reports whether that is a change. The caller must then
// refresh the buckets of the default type. s must not be visible to other goroutines yet.
func (s *Set) adoptDefaultAllowMult() (changed bool) {
	choice := s.flags().allowMultChoice()
	if choice.round == 0 || choice.allowMult == s.defaults.AllowMult {
		return false
	}

	s.defaults.AllowMult = choice.allowMult
	s.defaultsJSON = maps.Clone(s.defaultsJSON)
	s.defaultsJSON[allowMultName] = json.RawMessage(strconv.FormatBool(choice.allowMult))
	return true
}

// checkSavedDefaultAllowMult returns an error if a restore would move objects to another default of allow_mult. The
// restore covers one bucket, or all buckets if bucket is empty.
func (s *Set) checkSavedDefaultAllowMult(saved map[bucketKey]state, typ, bucket string) error {
	choice := saved[flagsKey].allowMultChoice()
	if choice.round == 0 || choice.allowMult == s.defaults.AllowMult {
		return nil
	}

	k := newKey(typ, bucket)
	setsAllowMult := saved[k].props[allowMultName].value != nil || s.ownValue(k, allowMultName) != nil
	if bucket != "" && (k.typ != defaultType || setsAllowMult) {
		return nil
	}

	effect := "hide and discard the backup's siblings"
	if !choice.allowMult {
		effect = "show overwritten values as siblings"
	}
	return fmt.Errorf("the backup comes from a cluster with --default-allow-mult=%t, so this cluster would %s; restart all members "+
		"with that setting, or set allow_mult on a bucket and restore only that bucket", choice.allowMult, effect)
}
