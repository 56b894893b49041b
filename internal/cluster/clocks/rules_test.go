package clocks

import (
	"testing"
	"time"
)

const hour, second = time.Hour, time.Second

func TestOnlyAMajorityConfirmsACorrection(t *testing.T) {
	for name, test := range map[string]struct {
		others offsets
		lead   time.Duration
		want   bool
	}{
		"all agree":                 {offsets{0, 0}, hour, true},
		"all roughly agree":         {offsets{9 * second, 9 * second}, hour, true},
		"one peer is wrong":         {offsets{0, hour}, hour, true},
		"a small correction":        {offsets{0}, 3 * second, true},
		"no readings":               {nil, hour, false},
		"a wrong step":              {offsets{hour, hour}, hour, false},
		"a small wrong step":        {offsets{3 * second, 3 * second}, 3 * second, false},
		"a step that goes too far":  {offsets{hour, hour}, 9 * hour, false},
		"half of the clocks differ": {offsets{0, hour, hour}, hour, false},
	} {
		if got := test.others.confirmCorrection(test.lead); got != test.want {
			t.Errorf("%s: got %t, want %t", name, got, test.want)
		}
	}
}

func TestLeadOverMajority(t *testing.T) {
	for name, test := range map[string]struct {
		others offsets
		want   time.Duration
	}{
		"no readings":             {nil, 0},
		"this node is ahead":      {offsets{-hour, -2 * hour}, hour},
		"this node is behind":     {offsets{hour, hour}, 0},
		"one peer is behind":      {offsets{-hour, 0}, 0},
		"the only peer is ahead":  {offsets{hour}, 0},
		"the only peer is behind": {offsets{-hour}, hour},
	} {
		if got := test.others.leadOverMajority(); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}
