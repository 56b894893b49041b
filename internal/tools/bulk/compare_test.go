package bulk

import (
	"errors"
	"testing"
	"time"

	"cartwheel/client"
)

func TestResumedLoadReplacesNoValueThatMayFollowAReapedDelete(t *testing.T) {
	c := comparison{replace: true, isResumed: true, hasValue: true}
	if next, err := c.decide(); next != writeRecord || err != nil {
		t.Errorf("without reaping, the result is %v, %v", next, err)
	}

	c.mayBeReaped = true
	if next, err := c.decide(); next != writeNothing || !errors.Is(err, errDiffersOnResume) {
		t.Errorf("after reaping, the result is %v, %v", next, err)
	}

	c.isExported = true
	if next, err := c.decide(); next != writeRecord || err != nil {
		t.Errorf("for the exported version, the result is %v, %v", next, err)
	}
}

func TestDecisionsOfALoad(t *testing.T) {
	for name, test := range map[string]struct {
		c    comparison
		want action
		err  error
	}{
		"a new key":                       {comparison{}, writeRecord, nil},
		"a deleted key":                   {comparison{hasRecord: true}, writeRecord, nil},
		"an equal value":                  {comparison{hasValue: true, isEqual: true}, writeNothing, nil},
		"an equal value is replaced":      {comparison{hasValue: true, isEqual: true, replace: true}, writeRecord, nil},
		"an equal value is verified":      {comparison{hasValue: true, isEqual: true, replace: true, wasWritten: true}, writeNothing, nil},
		"another value":                   {comparison{hasValue: true}, writeNothing, errHasOtherValue},
		"a part of the siblings":          {comparison{hasValue: true, isPart: true}, writeNothing, errHasOtherValue},
		"another value after the write":   {comparison{hasValue: true, replace: true, wasWritten: true}, writeNothing, errHasOtherValue},
		"no value after the write":        {comparison{wasWritten: true}, writeNothing, errMissing},
		"an expired record":               {comparison{isExpired: true}, writeRecord, nil},
		"an expired record and a value":   {comparison{isExpired: true, hasValue: true, replace: true}, writeNothing, errExpired},
		"resumed, a new key":              {comparison{isResumed: true}, writeRecord, nil},
		"resumed, an equal value":         {comparison{isResumed: true, hasValue: true, isEqual: true, replace: true}, writeNothing, nil},
		"resumed, a part of the siblings": {comparison{isResumed: true, hasValue: true, isPart: true}, writeMissing, nil},
		"resumed, another value":          {comparison{isResumed: true, hasValue: true}, writeNothing, errDiffersOnResume},
		"resumed, a tombstone":            {comparison{isResumed: true, hasRecord: true}, writeNothing, errMayBeDeleted},
		"resumed after reaping":           {comparison{isResumed: true, mayBeReaped: true}, writeNothing, errMayBeDeleted},
		"resumed, an expired record":      {comparison{isResumed: true, mayBeReaped: true, isExpired: true}, writeNothing, nil},
	} {
		if got, err := test.c.decide(); got != test.want || !errors.Is(err, test.err) {
			t.Errorf("%s: got %v and %v, want %v and %v", name, got, err, test.want, test.err)
		}
	}
}

func TestOnlyABucketsTTLExplainsAnEarlierExpiry(t *testing.T) {
	var never time.Time
	soon, late := time.Unix(100, 0), time.Unix(200, 0)

	for name, test := range map[string]struct {
		have, want          time.Time
		withTTL, withoutTTL bool
	}{
		"rounded":           {soon, soon.Add(time.Second / 2), true, true},
		"earlier":           {soon, late, true, false},
		"later":             {late, soon, false, false},
		"only the key's":    {soon, never, true, false},
		"only the record's": {never, soon, false, false},
	} {
		withTTL, withoutTTL := isSameExpiry(test.have, test.want, true), isSameExpiry(test.have, test.want, false)
		if withTTL != test.withTTL || withoutTTL != test.withoutTTL {
			t.Errorf("%s: got %t with a ttl, and %t without", name, withTTL, withoutTTL)
		}
	}
}

func TestAnyOtherSiblingMakesAKeyDiffer(t *testing.T) {
	ours, other := client.Value{Body: []byte("ours")}, client.Value{Body: []byte("other")}

	for _, have := range [][]client.Value{{ours, other}, {other, ours}} {
		if found, hasOthers := matchValues(have, []itemValue{{Value: ours}}, false); !found[0] || !hasOthers {
			t.Errorf("the record's value is found: %t; another value is found: %t", found[0], hasOthers)
		}
	}
}
