package props

import (
	"encoding/json"
	"testing"
	"time"
)

func TestParseTTL(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "0s": 0, "90": 90 * time.Second, "7d": 7 * day, "1h30m": 90 * time.Minute, "1ms": time.Millisecond, "36500d": maxTTL,
	} {
		if got, ok := ParseTTL(text); !ok || got != want {
			t.Errorf("%q is %v, %t; want %v", text, got, ok, want)
		}
	}
	for _, text := range []string{"", "d", "-1", "-5m", "1.5", "1e3", "30 m", "1us", "36501d", "9223372036854775807", "soon"} {
		if got, ok := ParseTTL(text); ok {
			t.Errorf("%q is taken for %v", text, got)
		}
	}
}

func TestLegacyTTLExpiresNothing(t *testing.T) {
	k := newKey("", "b")
	apply := func(s *Set, c Change, at stamp) *Set {
		s, _ = s.merge(map[bucketKey]state{k: c.toState(at)})
		return s
	}
	for _, note := range []string{`60`, `"a while"`} {
		s := apply(newSet(Defaults{N: 3}), Change{key: k, values: map[string]json.RawMessage{ttlName: []byte(note)}}, stamp{1, "old"})
		if ttl, shown := s.Bucket("", "b").TTL, s.JSON("", "b")[ttlName]; ttl != 0 || string(shown) != note {
			t.Errorf("the legacy ttl %s is shown as %s, and expires values after %v", note, shown, ttl)
		}
		c, err := ParseChange("", "b", []byte(`{"props":{"ttl":"30m"}}`))
		if err != nil {
			t.Fatal(err)
		}
		s = apply(s, c, stamp{2, "new"})
		if ttl, shown := s.Bucket("", "b").TTL, s.JSON("", "b"); ttl != 30*time.Minute || shown[ttlInForce] != nil {
			t.Errorf("when set again, the ttl is %v, and clients see %s", ttl, shown)
		}
		s = apply(s, Change{key: k, values: map[string]json.RawMessage{ttlName: []byte("0")}}, stamp{3, "old"})
		if ttl := s.Bucket("", "b").TTL; ttl != 0 {
			t.Errorf("clients see a ttl of 0, and values expire after %v", ttl)
		}
	}
}

func TestEchoedLegacyTTLStaysWithoutEffect(t *testing.T) {
	for _, k := range []bucketKey{newKey("t", "b"), typeKey("t")} {
		note := Change{key: k, values: map[string]json.RawMessage{ttlName: []byte("60"), activeName: []byte("true")}}
		s, _ := newSet(Defaults{N: 3}).merge(map[bucketKey]state{k: note.toState(stamp{1, "old"})})
		for ttl, want := range map[string]time.Duration{`60`: 0, `"60s"`: time.Minute} {
			c, err := ParseChange("t", "b", []byte(`{"props":{"r":1,"ttl":`+ttl+`}}`))
			if err != nil {
				t.Fatal(err)
			}
			next, _ := s.merge(map[bucketKey]state{c.key: c.withoutRepeatedTTL(s).toState(stamp{2, "new"})})
			if got := next.Bucket("t", "b"); got.TTL != want || got.R != 1 {
				t.Errorf("after %s over the legacy ttl of %v: %+v", ttl, k, got)
			}
		}
	}
}

func TestRevokedTTLEverOverridesOnlyTheMarkOfItsTTL(t *testing.T) {
	table, err := NewTable(Config{Node: "n", Defaults: Defaults{N: 3}, Save: func([]byte) error { return nil }}, nil)
	if err != nil {
		t.Fatal(err)
	}
	apply := func(c Change, err error) (mark []byte) {
		t.Helper()
		if err == nil {
			_, err = table.Apply(c)
		}
		if err != nil {
			t.Fatal(err)
		}
		return c.TTLEver(table.Set())
	}

	apply(ParseTypeChange("t", []byte(`{"props":{"ttl":"1h"}}`)))
	apply(ParseChange("t", "inherited", []byte(`{"props":{"r":1}}`)))
	apply(ParseChange("t", "off", []byte(`{"props":{"ttl":0}}`)))
	lateMark := apply(ParseChange("t", "b", []byte(`{"props":{"ttl":"1h"}}`)))
	for bucket, lifetime := range map[string]time.Duration{"unset": day, "inherited": day, "off": day, "b": time.Hour + lifetimeTolerance} {
		if delta := table.Set().RevokeTTLEver("t", bucket, lifetime); delta != nil {
			t.Errorf("the bucket %s has the needless delta %s", bucket, delta)
		}
	}

	revocation := table.Set().RevokeTTLEver("t", "b", day)
	merge(t, table, revocation)
	merge(t, table, lateMark)
	if b := table.Set().Bucket("t", "b"); b.TTLEver || b.TTL != time.Hour || table.Set().RevokeTTLEver("t", "b", day) != nil {
		t.Errorf("after the revocation: %+v", b)
	}

	merge(t, table, apply(ParseChange("t", "b", []byte(`{"props":{"ttl":"2h"}}`))))
	merge(t, table, revocation)
	if b := table.Set().Bucket("t", "b"); !b.TTLEver || table.Set().RevokeTTLEver("t", "b", day) == nil {
		t.Errorf("after a new ttl: %+v", b)
	}
}
