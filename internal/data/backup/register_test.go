package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/data/cas"
	"cartwheel/internal/model/register"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// registerState returns a state with the given version. The value "" stands for a tombstone.
func registerState(version uint64, value string) *register.State {
	s := &register.State{Ballot: register.Ballot(version), Version: version}
	if value != "" {
		s.Value = &register.Value{Body: []byte(value)}
	}
	return s
}

func TestDecideRegister(t *testing.T) {
	value, tombstone, expired := registerState(5, "v"), registerState(5, ""), registerState(5, "v")
	expired.Value.Expiry = 1
	same, foreign, reaped := restorePolicy{}, restorePolicy{foreign: true, currentEpoch: 1}, restorePolicy{currentEpoch: 1}
	for name, c := range map[string]struct {
		policy           restorePolicy
		saved, current   *register.State
		want, withRevive Outcome
	}{
		"missing":                      {same, value, registerState(0, ""), Restored, Restored},
		"missing after reaping":        {reaped, value, registerState(0, ""), Reaped, Revived},
		"missing elsewhere":            {foreign, value, registerState(0, ""), Restored, Restored},
		"equal":                        {same, value, value, Unchanged, Unchanged},
		"older value":                  {reaped, value, registerState(4, "w"), Restored, Restored},
		"older tombstone":              {reaped, value, registerState(4, ""), Restored, Restored},
		"newer value":                  {same, value, registerState(6, "w"), Unchanged, Rewritten},
		"newer tombstone":              {same, value, registerState(6, ""), Deleted, Revived},
		"lower value elsewhere":        {foreign, value, registerState(4, "w"), Unchanged, Rewritten},
		"lower tombstone elsewhere":    {foreign, value, registerState(4, ""), Deleted, Revived},
		"lost delete":                  {same, tombstone, registerState(4, "w"), Restored, Restored},
		"saved delete, newer value":    {same, tombstone, registerState(6, "w"), Unchanged, Unchanged},
		"saved delete, key elsewhere":  {foreign, tombstone, registerState(4, "w"), Unchanged, Unchanged},
		"saved delete, missing":        {same, tombstone, registerState(0, ""), Restored, Restored},
		"saved delete, reaped since":   {reaped, tombstone, registerState(0, ""), Unchanged, Unchanged},
		"saved value expired, missing": {same, expired, registerState(0, ""), Restored, Restored},
	} {
		for revive, want := range map[bool]Outcome{false: c.want, true: c.withRevive} {
			c.policy.now, c.policy.revive = time.Now(), revive
			if write, got := c.policy.decideRegister(c.saved, c.current, 0, 0); got != want || write != (want == Restored || want == Revived) {
				t.Errorf("%s, revive=%t: %s, write=%t; want %s", name, revive, got, write, want)
			}
		}
	}
}

func TestRestoredValueIsNotTakenForTheNewerOne(t *testing.T) {
	written := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	restored, nextDay := written.Add(time.Hour), written.Add(24*time.Hour)
	inRound := func(round uint64, body string) *register.State {
		return registerState(uint64(register.StartOfRound(round))+1, body)
	}
	afterRecovery := register.NextFloor(0, restored)
	afterRestore := afterRecovery + restoreLead
	for name, c := range map[string]struct {
		foreign            bool
		saved, current     *register.State
		savedAt, currentAt time.Time
		want               Outcome
	}{
		"an older backup was restored first":       {false, inRound(1, "new"), inRound(afterRestore, "old"), written, restored, Rewritten},
		"the same in a new cluster":                {true, inRound(1, "new"), inRound(afterRestore, "old"), written, restored, Rewritten},
		"the same with a delete":                   {true, inRound(1, ""), inRound(afterRestore, "old"), written, restored, Rewritten},
		"a repeated restore":                       {true, inRound(1, "old"), inRound(afterRestore, "old"), written, restored, Unchanged},
		"a lost store was found after the restore": {false, inRound(afterRestore, "old"), inRound(1, "new"), restored, written, Rewritten},
		"a client wrote long after the restore":    {false, inRound(afterRestore, "new"), inRound(1, "old"), nextDay, written, Restored},
		"a client wrote after a recovery":          {false, inRound(afterRecovery, "new"), inRound(1, "old"), restored, written, Restored},
		"both states follow the restore":           {false, inRound(afterRestore+1, "new"), inRound(afterRestore, "old"), restored.Add(time.Second), restored, Restored},
	} {
		p := restorePolicy{foreign: c.foreign, now: nextDay}
		if write, got := p.decideRegister(c.saved, c.current, vclock.TimeOf(c.savedAt), vclock.TimeOf(c.currentAt)); got != c.want || write != (got == Restored) {
			t.Errorf("%s: %s, write=%t; want %s", name, got, write, c.want)
		}
	}
}

type fakeLinearizable struct {
	responding int // the number of members that raise their floor
	floors     []uint64
	requests   []cas.Request
	result     register.Result
}

func (f *fakeLinearizable) Do(_ context.Context, r cas.Request) (cas.Response, error) {
	f.requests = append(f.requests, r)
	return cas.Response{Result: f.result}, nil
}

func (f *fakeLinearizable) RaiseFloorsTo(_ context.Context, members []string, floor uint64) []string {
	f.floors = append(f.floors, floor)
	return members[:f.responding]
}

func registerEntry(typ string, round uint64) archive.Entry {
	name := ring.Key{Type: typ, Bucket: "b", Key: fmt.Sprint(round)}.Name()
	return archive.Entry{Name: name, Object: registerState(uint64(register.StartOfRound(round))+1, "v").Object()}
}

// The simulated time is too early to affect the floors.
func TestPrepareRegisters(t *testing.T) { synctest.Test(t, testPrepareRegisters) }

func testPrepareRegisters(t *testing.T) {
	doc := ring.Document{Cluster: "c", Version: 1, Partitions: 2, N: 3, Tokens: 1, ConsistentTypes: []ring.ConsistentType{{Name: "locks", N: 3, Open: true}}}
	for _, name := range []string{"a", "b", "c"} {
		doc.Members = append(doc.Members, ring.Member{UUID: name, Name: name, Weight: 1, Status: ring.StatusMember})
	}
	r, err := ring.New(doc)
	if err != nil {
		t.Fatal(err)
	}
	v := &cluster.View{Ring: r, Alive: []bool{true, true, true}}
	ordinary := func(typ string) archive.Entry {
		return archive.Entry{Name: registerEntry(typ, 1).Name, Object: vclock.Record{}.Put(vclock.Write{}, vclock.NewActors(3)).Object}
	}
	for name, c := range map[string]struct {
		entries    []archive.Entry
		responding int
		floors     []uint64
		wantErr    string
		isFinal    bool
	}{
		"one floor for the page": {entries: []archive.Entry{registerEntry("locks", 9), registerEntry("locks", 7)}, responding: 2, floors: []uint64{10 + restoreLead}},
		"no majority":            {entries: []archive.Entry{registerEntry("locks", 9)}, responding: 1, floors: []uint64{10 + restoreLead}, wantErr: "too few owners"},
		"only ordinary objects":  {entries: []archive.Entry{ordinary("plain")}},
		"ordinary type":          {entries: []archive.Entry{registerEntry("plain", 9)}, wantErr: "type is not consistent"},
		"ordinary object":        {entries: []archive.Entry{ordinary("locks")}, wantErr: "is an ordinary object", isFinal: true},
		"last round":             {entries: []archive.Entry{registerEntry("locks", register.MaxRound-1)}, wantErr: "too high", isFinal: true},
	} {
		f := &fakeLinearizable{responding: c.responding}
		restore := pageRestore{Service: New(Config{Linearizable: f, View: func() *cluster.View { return v }})}
		err := restore.prepareRegisters(t.Context(), v, c.entries)
		if (err == nil) != (c.wantErr == "") || !strings.Contains(fmt.Sprint(err), c.wantErr) || errors.Is(err, ErrRequest) != c.isFinal || !slices.Equal(f.floors, c.floors) {
			t.Errorf("%s: raised the floors %v, and returned %v", name, f.floors, err)
		}
	}
}

// The time tells the key that its request table lacks the writes in the backup.
func TestRestoreOfARegisterCarriesTheSavedTime(t *testing.T) {
	savedAt := vclock.TimeOf(time.UnixMilli(1234))
	value, tombstone := registerEntry("locks", 9), registerEntry("locks", 9)
	tombstone.Object.Siblings[0].Deleted = true

	for _, saved := range []archive.Entry{value, tombstone} {
		saved.Object.Siblings[0].Time = savedAt
		f := &fakeLinearizable{result: register.Result{Outcome: register.Applied}}
		restore := pageRestore{Service: New(Config{Linearizable: f})}

		_, err := restore.restoreRegister(t.Context(), &restorePolicy{}, savedRegister{saved, registerEntry("locks", 7).Object})
		if err != nil || len(f.requests) != 1 || f.requests[0].Value.Time != savedAt {
			t.Errorf("the restore has sent %+v with the error %v, want the time %v", f.requests, err, savedAt)
		}
	}
}

// A client may write a key after the restore has read it.
func TestRestoreOfARegisterIsConditional(t *testing.T) {
	saved, older := registerEntry("locks", 9), registerEntry("locks", 7)
	version := func(e archive.Entry) uint64 { return uint64(register.BallotOf(e.Object)) }
	for condition, current := range map[string]vclock.Object{"[{true []}]": {}, fmt.Sprintf("[{false [%d]}]", version(older)): older.Object} {
		for found, want := range map[uint64]Outcome{version(saved) + 1: Unchanged, version(older) + 1: "", 0: ""} {
			f := &fakeLinearizable{result: register.Result{Outcome: register.Refused, Version: found}}
			restore := pageRestore{Service: New(Config{Linearizable: f})}
			got, err := restore.restoreRegister(t.Context(), &restorePolicy{}, savedRegister{saved, current})
			if got != want || (err != nil) != (want == "") || errors.Is(err, ErrRequest) || fmt.Sprint(f.requests[0].Conditions) != condition {
				t.Errorf("the condition %v failed on the version %d: %q, %v", f.requests[0].Conditions, found, got, err)
			}
		}
	}
}
