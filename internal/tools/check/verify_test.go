package check

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// parseHistory builds a history from lines such as these:
//
//	w 1.2 0-5 strict saw=1.1 bad   the write 1.2, from time 0 to 5 at level strict, based on
//	                               a read that returned 1.1, and rejected
//	r 2.1 6-9 strict 1.2 1.1       a read that returned the values 1.2 and 1.1
//	r -1.1 90-99 final=1 1.2       a final read in round 1
//	retry 1.2 80-85                a retry of the write 1.2 after the load phase
//
// A "?" marks an unknown outcome. "e=" lists the elements of a set, and WRITER=N gives a count. A
// value's vtag is "t" plus its id, unless it is written as id/tag or id/tag/digest. For the data types,
// "value=" is the value of a counter, and "remove=" is the element that a write removes.
func parseHistory(t *testing.T, load, text string) iter.Seq2[Op, error] {
	t.Helper()
	ops := []Op{{Type: typeRun, Run: &Info{Workloads: []string{load}}}}
	kind := findWorkload(load).kind
	written := map[string]int{}
	for line := range strings.Lines(text) {
		if fields := strings.Fields(line); len(fields) > 0 {
			ops = append(ops, parseOp(t, load, kind, fields, written))
		}
	}
	ops = append(ops, Op{Type: typeEnd})
	return func(yield func(Op, error) bool) {
		for _, op := range ops {
			if !yield(op, nil) {
				return
			}
		}
	}
}

func parseOp(t *testing.T, load string, kind valueKind, fields []string, written map[string]int) Op {
	t.Helper()
	op := Op{Type: map[string]string{"w": typeWrite, "r": typeRead, "retry": typeRetry, "fault": typeFault}[fields[0]], Workload: load, Key: "k", Outcome: outcomeOK, Status: 200, Endpoint: "e"}
	client, seq, _ := strings.Cut(fields[1], ".")
	op.Client, _ = strconv.Atoi(client)
	op.Seq, _ = strconv.Atoi(seq)
	if _, err := fmt.Sscanf(fields[2], "%d-%d", &op.Start, &op.End); err != nil {
		t.Fatalf("%q: %v", fields, err)
	}
	if op.Type == typeWrite {
		op.ID, op.Digest = fields[1], "d"+fields[1]
		written[client]++
		op.Count = written[client]
	}
	if op.Type == typeRetry {
		op.ID, op.Client, op.Attempts = fields[1], retryClient, 1
	}
	for _, f := range fields[3:] {
		name, value, has := strings.Cut(f, "=")
		switch {
		case f == "?":
			op.Outcome = outcomeUnknown
		case f == "bad":
			op.Outcome, op.Status = outcomeFail, 400
		case name == "saw":
			for id := range strings.SplitSeq(value, ",") {
				op.Saw = append(op.Saw, parseObservedValue(id))
			}
		case name == "final":
			op.Final, op.Level = true, levelFinal
			op.Round, _ = strconv.Atoi(value)
		case name == "e":
			op.Elements = strings.Split(value, ",")
		case name == "remove":
			op.Remove = value
		case name == "value":
			op.Value, _ = strconv.ParseInt(value, 10, 64)
		case name == "key":
			op.Key = value
		case has:
			if op.Counts == nil {
				op.Counts = map[string]int{}
			}
			op.Counts[name], _ = strconv.Atoi(value)
		case strings.Contains(f, "."):
			op.Values = append(op.Values, parseObservedValue(f))
		default:
			op.Level = f
		}
	}
	return op
}

func parseObservedValue(text string) ObservedValue {
	id, rest, _ := strings.Cut(text, "/")
	s := ObservedValue{ID: id, Tag: "t" + id, Digest: "d" + id}
	if tag, d, ok := strings.Cut(rest, "/"); rest != "" {
		if s.Tag = tag; ok {
			s.Digest = d
		}
	}
	return s
}

// Each case is a small history and its expected violations, in order.
func TestVerify(t *testing.T) {
	for _, c := range []struct{ name, load, history, want string }{
		{"nothing is lost", "register", `
			w 1.1 0-5
			r -1.1 9-10 final=1 1.1`, ""},
		{"lost", "register", `
			w 1.1 0-5
			w 2.1 6-7
			r -1.1 9-10 final=1 2.1`, "lost 1.1"},
		{"superseded by a client that read it", "register", `
			w 1.1 0-5
			w 2.1 6-7 saw=1.1
			r -1.1 9-10 final=1 2.1`, ""},
		{"superseded transitively", "register", `
			w 1.1 0-5
			w 2.1 6-7 saw=1.1
			w 3.1 6-7 saw=2.1
			r -1.1 9-10 final=1 3.1`, ""},
		{"superseded by an unacknowledged write", "register", `
			w 1.1 0-5
			w 2.1 6-7 saw=1.1 ?
			r -1.1 9-10 final=1 2.1`, ""},
		{"superseded by a write that is missing too", "register", `
			w 1.1 0-5
			w 2.1 6-7 saw=1.1 ?
			r -1.1 9-10 final=1`, "lost 1.1"},
		{"an unacknowledged write may be present or absent", "register", `
			w 1.1 0-5 ?
			w 2.1 0-5 ?
			w 3.1 0-5
			r -1.1 9-10 final=1 1.1 3.1`, ""},
		{"the last round counts", "register", `
			w 1.1 0-5
			r -1.1 9-10 final=1
			r -1.2 11-12 final=2 1.1`, ""},
		{"the last round counts even if it is worse", "register", `
			w 1.1 0-5
			r -1.1 9-10 final=1 1.1
			r -1.2 11-12 final=2`, "lost 1.1"},
		{"no final read", "register", `
			w 1.1 0-5`, "unverified"},
		{"a final read fails", "register", `
			w 1.1 0-5
			r -1.1 9-10 final=1 1.1
			r -1.2 9-10 final=1 ?`, "unverified"},
		{"final reads differ", "register", `
			w 1.1 0-5
			w 2.1 0-5
			r -1.1 9-10 final=1 1.1 2.1
			r -1.2 9-10 final=1 2.1 1.1
			r -1.3 9-10 final=1 2.1`, "diverged"},
		{"final reads differ only in order", "register", `
			w 1.1 0-5
			w 2.1 0-5
			r -1.1 9-10 final=1 1.1 2.1
			r -1.2 9-10 final=1 2.1 1.1`, ""},
		{"a key that was only read", "register", `
			w 1.1 0-5
			r 2.1 6-7 key=other
			r -1.1 9-10 final=1 1.1`, ""},
		{"nothing acknowledged", "register", `
			w 1.1 0-5 ?
			r -1.1 9-10 final=1`, "unverified"},
		{"no operations", "register", ``, "unverified"},

		{"false not found", "register", `
			w 1.1 0-5 strict
			r 2.1 6-7 owners
			r -1.1 9-10 final=1 1.1`, "stale 2.1"},
		{"a read that started before the acknowledgement", "register", `
			w 1.1 0-5 strict
			r 2.1 5-7 strict
			r -1.1 9-10 final=1 1.1`, ""},
		{"a write that no quorum of owners acknowledged", "register", `
			w 1.1 0-5 default
			r 2.1 6-7 strict
			r -1.1 9-10 final=1 1.1`, ""},
		{"a read may miss an unacknowledged write", "register", `
			w 1.1 0-5 strict ?
			w 1.2 0-5 strict
			r 2.1 6-7 strict 1.2
			r -1.1 9-10 final=1 1.2`, ""},
		{"a read of one replica", "register", `
			w 1.1 0-5 strict
			r 2.1 6-7 weak
			r 2.2 6-7 default
			r -1.1 9-10 final=1 1.1`, ""},
		{"a failed read", "register", `
			w 1.1 0-5 strict
			r 2.1 6-7 strict ?
			r -1.1 9-10 final=1 1.1`, ""},
		{"a strict read returns a superseding write", "register", `
			w 1.1 0-5 strict
			w 2.1 6-20 saw=1.1 ?
			r 3.1 7-8 strict 2.1
			r -1.1 29-30 final=1 2.1`, ""},
		{"an element is missed", "sets", `
			w 1.1 0-5 strict
			w 1.2 6-7 strict saw=1.1
			r 2.1 8-9 strict 1.2 e=1.2
			r -1.1 19-20 final=1 1.2 e=1.1,1.2`, "stale 2.1"},
		{"an element is lost", "sets", `
			w 1.1 0-5
			w 1.2 6-7 saw=1.1
			r -1.1 19-20 final=1 1.2 e=1.2`, "lost 1.1"},
		{"an element that was never added", "sets", `
			w 1.1 0-5
			r -1.1 19-20 final=1 1.1 e=1.1,4.4`, "unwritten -1.1"},
		{"an element read before it was added", "sets", `
			r 2.1 1-2 e=1.1
			w 1.1 3-5
			r -1.1 19-20 final=1 1.1 e=1.1`, "unwritten 2.1"},

		{"all increments are counted", "counter", `
			w 1.1 0-5
			w 1.2 6-7 saw=1.1
			w 2.1 0-7 ?
			r -1.1 9-10 final=1 1.2 1=2 2=1`, ""},
		{"an increment is lost", "counter", `
			w 1.1 0-5
			w 1.2 6-7 saw=1.1
			r -1.1 9-10 final=1 1.1 1=1`, "lost 1.2"},
		{"one increment too many", "counter", `
			w 1.1 0-5
			r -1.1 9-10 final=1 1.1 1=2`, "unwritten -1.1"},
		{"a count for a client without writes", "counter", `
			w 1.1 0-5
			r -1.1 9-10 final=1 1.1 1=1 3=1`, "unwritten -1.1"},

		{"own write not read", "session", `
			w 1.1 0-5 strict
			r 1.2 5-7 strict
			r -1.1 9-10 final=1 1.1`, "session 1.2"},
		{"another client's write not read", "session", `
			w 1.1 0-5 strict
			r 2.1 5-7 strict
			r -1.1 9-10 final=1 1.1`, ""},
		{"own unacknowledged write not read", "session", `
			w 1.1 0-5 strict ?
			r 1.2 5-7 strict
			w 1.3 8-9 strict
			r -1.1 9-10 final=1 1.3`, ""},
		{"non-monotonic reads", "session", `
			w 1.1 0-9 strict ?
			r 2.1 1-2 strict 1.1
			r 2.2 3-4 strict
			w 1.2 10-11 strict
			r -1.1 19-20 final=1 1.1 1.2`, "session 2.2"},
		{"another client reads an older state", "session", `
			w 1.1 0-9 strict ?
			r 2.1 1-2 strict 1.1
			r 3.1 3-4 strict
			w 1.2 10-11 strict
			r -1.1 19-20 final=1 1.1 1.2`, ""},
		{"monotonic reads", "session", `
			w 1.1 0-2 strict
			r 2.1 3-4 strict 1.1
			w 1.2 5-6 strict saw=1.1
			r 2.2 7-8 strict 1.2
			r 2.3 7-8 strict 1.2
			r -1.1 9-10 final=1 1.2`, ""},
		{"observed and then missing", "session", `
			w 1.1 0-5 strict ?
			r 2.1 6-7 strict 1.1
			w 3.1 6-7 strict
			r -1.1 9-10 final=1 3.1`, "vanished 1.1"},
		{"observed without read repair and then missing", "register", `
			w 1.1 0-5 strict ?
			r 2.1 6-7 owners 1.1
			r 2.2 6-7 default 1.1
			w 3.1 6-7
			r -1.1 9-10 final=1 3.1`, ""},

		{"a value that was never written", "register", `
			w 1.1 0-5
			r 2.1 6-7 4.4
			r -1.1 9-10 final=1 1.1`, "unwritten 2.1"},
		{"a value read before it was written", "register", `
			r 2.1 1-2 1.1
			w 1.1 3-5
			r -1.1 9-10 final=1 1.1`, "unwritten 2.1"},
		{"a value while it is written", "register", `
			r 2.1 1-4 1.1
			w 1.1 3-5
			r -1.1 9-10 final=1 1.1`, ""},
		{"a refused value", "register", `
			w 1.1 0-5
			w 1.2 6-7 bad
			r -1.1 9-10 final=1 1.1 1.2`, "refused -1.1"},
		{"a value with other bytes", "register", `
			w 1.1 0-5
			r -1.1 9-10 final=1 1.1/t/x`, "altered -1.1"},
		{"two values under one tag", "register", `
			w 1.1 0-5
			w 2.1 0-5
			r 3.1 6-7 1.1/t
			r -1.1 9-10 final=1 1.1 2.1/t`, "tag -1.1"},
		{"one value under two tags", "register", `
			w 1.1 0-5
			r 3.1 6-7 1.1/t
			r -1.1 9-10 final=1 1.1/u`, ""},
		{"sibling of its successor", "register", `
			w 1.1 0-5
			w 2.1 6-7 saw=1.1/t
			r 3.1 8-9 1.1/t 2.1
			r -1.1 9-10 final=1 2.1`, "resurrected 3.1"},
		{"a retried write as a sibling of its successor", "register", `
			w 1.1 0-5
			w 2.1 6-7 saw=1.1/t
			r 3.1 8-9 1.1/u 2.1
			r -1.1 9-10 final=1 2.1`, "resurrected 3.1"},
		{"sibling of an unacknowledged successor", "register", `
			w 1.1 0-5
			w 2.1 6-7 saw=1.1 ?
			r 3.1 8-9 weak 1.1/u 2.1
			r -1.1 9-10 final=1 2.1`, "resurrected 3.1"},
		{"sibling of a concurrent write", "register", `
			w 1.1 0-5
			w 2.1 6-7
			r -1.1 9-10 final=1 1.1 2.1`, ""},
		{"instead of its successor", "register", `
			w 1.1 0-5 strict
			w 2.1 6-7 strict saw=1.1
			r 3.1 8-9 strict 1.1/u
			r -1.1 9-10 final=1 2.1`, "stale 3.1"},
		{"sibling of its successor's successor", "sets", `
			w 1.1 0-5
			w 2.1 6-7 saw=1.1/t
			w 2.2 6-7 saw=2.1
			r -1.1 9-10 final=1 2.2 1.1/t e=1.1,2.1,2.2`, "resurrected -1.1"},

		{"the last write wins", "lww", `
			w 1.1 0-5 strict
			w 2.1 6-7 strict
			r 3.1 8-9 strict 2.1 e=2.1
			r -1.1 9-10 final=1 2.1 e=2.1`, ""},
		{"lww: a superseded value returns", "lww", `
			w 1.1 0-5
			w 2.1 6-7 saw=1.1
			r -1.1 9-10 final=1 1.1/u e=1.1`, "resurrected -1.1"},
		{"lww: a strict read must reflect a strict write", "lww", `
			w 1.1 0-5
			w 2.1 6-7 strict saw=1.1
			r 3.1 8-9 strict 1.1 e=1.1
			r -1.1 9-10 final=1 2.1 e=2.1,1.1`, "resurrected 3.1"},
		{"lww: a strict read need not reflect other writes", "lww", `
			w 1.1 0-5
			w 2.1 6-7 saw=1.1
			w 2.2 6-8 strict saw=1.1
			r 3.1 8-9 strict 1.1 e=1.1
			r 3.2 8-9 1.1 e=1.1
			r -1.1 9-10 final=1 2.2 e=2.2,1.1`, ""},
		{"lww: a value that was never written", "lww", `
			w 1.1 0-5
			r -1.1 9-10 final=1 9.9 e=9.9`, "unwritten -1.1, unwritten -1.1"},
	} {
		report, err := Verify(parseHistory(t, c.load, c.history))
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		var got []string
		for _, v := range report.Violations {
			name := v.Kind
			if v.Seq > 0 {
				name += fmt.Sprintf(" %d.%d", v.Client, v.Seq)
			}
			got = append(got, name)
		}
		if text := strings.Join(got, ", "); text != c.want || report.Clean != (c.want == "") {
			t.Errorf("%s: got %q, clean %t, want %q\n%v", c.name, text, report.Clean, c.want, report.Violations)
		}
	}
}

func TestReportCounts(t *testing.T) {
	report, err := Verify(parseHistory(t, "lww", `
		w 1.1 0-5
		w 2.1 6-7
		w 2.2 6-7 ?
		w 2.3 6-7 bad
		r 3.1 8-9 ?
		r 3.2 8-9 2.1 e=2.1
		r -1.1 9-10 final=1 2.1 e=2.1`))
	if err != nil {
		t.Fatal(err)
	}
	want := WorkloadReport{
		Name: "lww", Counts: Counts{Operations: 6, OK: 3, Unknown: 2, Failed: 1, Writes: 4, Acknowledged: 2}, Keys: 1, LastWriteWins: true, Lost: 1,
	}
	if len(report.Workloads) != 1 || *report.Workloads[0] != want {
		t.Errorf("got %+v, want %+v", report.Workloads[0], want)
	}
}

// The report lists a limited number of violations, but counts all of them.
func TestReportIsBounded(t *testing.T) {
	r := newReport()
	for range maxViolations + 5 {
		r.add(Violation{Kind: "lost", Workload: "sets"})
	}
	r.finalize()
	if len(r.Violations) != maxViolations || r.Kinds["lost"] != maxViolations+5 || r.Workloads[0].Violations != r.Count || r.Clean {
		t.Errorf("listed %d, counted %v, %+v", len(r.Violations), r.Kinds, r.Workloads[0])
	}
}

// This compares includedWrites for a register with a recursive search of the superseded writes.
func TestIncludedWritesMatchesNaiveSearch(t *testing.T) {
	for seed := range uint64(50) {
		rng := newTestRand(seed)
		l := newWriteIndex()
		for i := 1; i <= 20; i++ {
			op := Op{Type: typeWrite, Workload: "register", Key: "k", Client: 1, Seq: i, Outcome: outcomeOK}
			op.ID = op.id()
			for range rng.IntN(3) {
				op.Saw = append(op.Saw, parseObservedValue("1."+strconv.Itoa(1+rng.IntN(i))))
			}
			l.add(&op)
		}
		l.linkWrites()
		read := Op{Type: typeRead, Workload: "register", Key: "k", Values: []ObservedValue{parseObservedValue("1.20"), parseObservedValue("1." + strconv.Itoa(1+rng.IntN(20))), parseObservedValue("7.7")}}
		k := l.historyFor(&read)
		want := make([]bool, len(k.writes))
		for _, v := range read.Values {
			markReachableNaively(k, v.ID, want)
		}
		if got := k.includedWrites(&read, nil); !slices.Equal(got, want) {
			t.Fatalf("seed %d: got %v, want %v", seed, got, want)
		}
	}
}

func markReachableNaively(k *keyHistory, id string, included []bool) {
	i, ok := k.byID[id]
	if !ok || included[i] {
		return
	}
	included[i] = true
	for _, s := range k.writes[i].saw {
		markReachableNaively(k, s.ID, included)
	}
}

// Any input must produce a report or an error, and never a panic.
func FuzzVerify(f *testing.F) {
	f.Add(`{"type":"run","run":{"seed":1}}` + "\n" + `{"type":"write","workload":"sets","client":1,"seq":1,"id":"1.1","key":"k","start":0,"end":1,"outcome":"ok"}` +
		"\n" + `{"type":"read","workload":"sets","client":-1,"seq":1,"key":"k","start":2,"end":3,"outcome":"ok","final":true,"values":[{"tag":"t","id":"1.1","digest":""}],"elements":["1.1"]}` +
		"\n" + `{"type":"end"}`)
	f.Add(`{"type":"run"}`)
	f.Add(`{"type":"run","run":{"workloads":["unknown"]}}` + "\n" + `{"type":"end"}`)
	f.Add(`{"type":"write","workload":"counter","id":"0.0","key":"k","outcome":"unknown","count":-1}` + "\n" + `{"type":"end"}`)
	f.Fuzz(func(t *testing.T, text string) {
		history := decodeHistory(strings.NewReader(text))
		var ops []Op
		for op, err := range history {
			if err != nil {
				return
			}
			ops = append(ops, op)
		}
		report, err := Verify(func(yield func(Op, error) bool) {
			for _, op := range ops {
				if !yield(op, nil) {
					return
				}
			}
		})
		if err == nil && report.Clean != (report.Count == 0) {
			t.Errorf("clean %t with %d violations", report.Clean, report.Count)
		}
	})
}
