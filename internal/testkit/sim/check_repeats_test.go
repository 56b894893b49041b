package sim

import (
	"slices"
	"strings"
	"testing"

	"cartwheel/vclock"
)

var onceID = vclock.RequestID{1}

// repeatScript produces the events of a key from real records. The owners are n1 to n3, and n5 forwards the write onceID.
type repeatScript struct {
	events          keyEvents
	records         map[string]vclock.Record
	actors          *vclock.Actors
	isLastWriteWins bool
	writes          byte
}

func (s *repeatScript) add(e replicaEvent) {
	e.start = 2*len(s.events) + 1
	if e.kind != eventForward { // No reply reaches n5.
		e.end = e.start + 1
	}
	s.events = append(s.events, e)
}

func (s *repeatScript) put(node string, w vclock.Write) {
	w.TakeLocal = s.isLastWriteWins
	w.Time = vclock.Time(len(s.events))
	s.records[node] = s.records[node].Put(w, s.actors)
	s.add(replicaEvent{kind: eventApply, from: node, to: node, id: w.RequestID, object: s.records[node].Object})
	s.add(replicaEvent{kind: eventHold, from: node, to: node, object: s.records[node].Object})
}

// run performs one step, which consists of a verb, a node, and the receivers of that node's calls.
func (s *repeatScript) run(t *testing.T, step string) {
	words := strings.Fields(step)
	verb, node, receivers := words[0], words[1], words[2:]
	switch verb {
	case "forward":
		s.add(replicaEvent{kind: eventForward, from: "n5", to: node, id: onceID})
	case "refuse":
		last := &s.events[len(s.events)-1]
		last.end = last.start + 1
	case "store":
		s.put(node, vclock.Write{RequestID: onceID})
	case "repeat":
		s.put(node, vclock.Write{RequestID: onceID}.Retried())
	case "recognize":
		s.add(replicaEvent{kind: eventApply, from: node, to: node, id: onceID, object: s.records[node].Object})
	case "write", "retry":
		s.writes++
		w := vclock.Write{RequestID: vclock.RequestID{2, s.writes}, Context: s.records[node].Object.Context()}
		if verb == "retry" {
			w = w.Retried()
		}
		s.put(node, w)
	case "replicate":
		for _, to := range receivers {
			s.records[to], _ = s.records[to].Merge(s.records[node].Object)
			s.add(replicaEvent{kind: eventHold, from: node, to: to, object: s.records[node].Object})
		}
	case "read", "find":
		for _, to := range receivers {
			s.add(replicaEvent{kind: eventRead, from: node, to: to, id: onceID, wasFound: verb == "find"})
		}
	default:
		t.Fatalf("the step %q is unknown", step)
	}
}

func scriptedEvents(t *testing.T, steps string, isLastWriteWins bool) keyEvents {
	s := repeatScript{records: map[string]vclock.Record{}, actors: vclock.NewActors(1), isLastWriteWins: isLastWriteWins}
	for step := range strings.SplitSeq(strings.TrimSuffix(steps, ";"), ";") {
		s.run(t, step)
	}
	return s.events
}

const (
	firstSteps  = "forward n1; store n1;"
	repeatSteps = "forward n2; read n2 n2 n3; repeat n2;"
)

var forgetSteps = strings.Repeat("write n1;", busyWrites)

func TestCheckRepeats(t *testing.T) {
	const (
		unread = "without reading a majority"
		known  = "had another attempt"
		spread = firstSteps + "replicate n1 n3;"
	)
	for _, test := range []struct {
		name, steps      string
		isLastWriteWins  bool
		violation, count string
		isBuried         bool
	}{
		{name: "one attempt", steps: firstSteps + forgetSteps},
		{name: "an attempt after a refusal", steps: "forward n1; refuse n1; forward n2; store n2"},
		{name: "recognized", steps: spread + "forward n3; recognize n3", count: countRecognized},
		{name: "remembered", steps: spread + forgetSteps + "replicate n1 n3; forward n3; recognize n3", count: countRemembered},
		{name: "told", steps: spread + forgetSteps + "read n5 n2; find n5 n3; recognize n5", count: countToldByOwner},
		{name: "two dots are no cause", steps: firstSteps + "write n1;" + repeatSteps, count: countTwoDots},

		{name: "no read", steps: firstSteps + forgetSteps + "repeat n5", violation: unread},
		{name: "no read, and a lost first attempt", steps: "forward n1; repeat n5", violation: unread},
		{name: "no read after a false refusal", steps: "forward n1; refuse n1; store n1; store n5", violation: unread},
		{name: "one owner read twice", steps: firstSteps + "read n5 n2 n2; repeat n5", violation: unread},
		{name: "another node's read", steps: firstSteps + "read n2 n2 n3; repeat n5", violation: unread},
		{name: "a read before the first attempt", steps: "read n5 n2 n3;" + firstSteps + "repeat n5", violation: unread},
		{name: "a read after the repeat", steps: firstSteps + "repeat n5; read n5 n2 n3", violation: unread},
		{name: "an ignored reply", steps: firstSteps + "read n5 n2; find n5 n3; repeat n5", violation: known},
		{name: "an owner denies the write", steps: spread + forgetSteps + repeatSteps, violation: known},
		{name: "a third reply", steps: firstSteps + "read n5 n2 n3; find n5 n1; repeat n5", count: countStored},
		{name: "replicated after the read", steps: firstSteps + "read n5 n2 n3; replicate n1 n3; repeat n5", count: countStored},

		{name: "a minority", steps: firstSteps + forgetSteps + repeatSteps, isBuried: true},
		{name: "a minority, after the repeat", steps: firstSteps + repeatSteps + forgetSteps},
		{name: "a majority has only later objects", steps: firstSteps + forgetSteps + "replicate n1 n2 n3;" + repeatSteps, violation: known},
		{name: "a minority, with a last write after the repeat", steps: firstSteps + forgetSteps + repeatSteps + "write n1"},
		{name: "63 retries", steps: firstSteps + repeatSteps + strings.Repeat("retry n2;", 63)},
		{name: "64 retries", steps: firstSteps + repeatSteps + strings.Repeat("retry n2;", 64)},
		{name: "64 retries after the copies met", steps: firstSteps + repeatSteps + "replicate n1 n2;" + strings.Repeat("retry n2;", 64)},
		{name: "a repeat without its marker", steps: firstSteps + "forward n2; read n2 n2 n3; store n2;" + strings.Repeat("write n2;", 70)},
		{name: "a late overwrite", steps: "forward n1;" + repeatSteps + "write n1; store n1", isLastWriteWins: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			events := scriptedEvents(t, test.steps, test.isLastWriteWins)
			counts := map[string]int{}

			violation := strings.Join(events.checkRepeats(counts), "\n")
			if (violation == "") != (test.violation == "") || !strings.Contains(violation, test.violation) {
				t.Errorf("the violation is %q, want %q:%v", violation, test.violation, events)
			}
			if got := events.isBuriedDuplicate(onceID); got != test.isBuried {
				t.Errorf("the duplicate counts as unavoidable: %t", got)
			}
			if test.count != "" && counts[test.count] != 1 {
				t.Errorf("the counts are %v, want 1 for %q", counts, test.count)
			}
		})
	}
}

func TestJudgeBusyKey(t *testing.T) {
	minority := firstSteps + forgetSteps + repeatSteps
	for _, test := range []struct{ name, steps, body, want string }{
		{"put", firstSteps, `"last"`, countRight},
		{"put", firstSteps + forgetSteps, `["last","once"]`, ""},
		{"put", minority, `"last"`, countRight},
		{"put", minority, `["last","once"]`, countBuried},
		{"put", minority, `"once"`, ""},
		{"put-then-delete", firstSteps, "not found", countRight},
		{"put-then-delete", firstSteps, `"once"`, ""},
		{"lww-put", minority, `"once"`, countBuried},
		{"lww-delete", minority, "not found", countBuried},
		{"lww-delete", firstSteps + forgetSteps + "repeat n5", "not found", ""},
		{"set-remove", firstSteps + repeatSteps, `["first"]`, ""},
	} {
		i := slices.IndexFunc(busyCases, func(c busyCase) bool { return c.name == test.name })
		k := busyKey{busyCase: busyCases[i], isFinished: true}
		if got := k.judge(test.body, onceID, scriptedEvents(t, test.steps, k.bucketType == lwwType)); got != test.want {
			t.Errorf("%s with the response %s after %q is judged %q, want %q", test.name, test.body, test.steps, got, test.want)
		}
	}
}
