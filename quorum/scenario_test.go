package quorum

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the results into testdata")

// TestScenarios runs the cases in testdata. A case consists of a comment that states what it
// proves, a line of settings and votes, and a line with the result that starts with "=". The first
// word selects what is tested:
//
//	levels n=3 members=1 r=quorum            the resolved quorums of a read and a write
//	read n=3 r=2 notfound_ok=true : v m x    the outcome after each vote
//	write n=3 w=2 : a d x                    likewise
//
// The votes are v (found a value), m (missing), a (acknowledged), d (acknowledged after an fsync)
// and x (failed). The prefix f marks the vote of a fallback node.
func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) { runScenarios(t, file) })
	}
}

func runScenarios(t *testing.T, file string) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	input, comment := "", false
	for i, line := range strings.Split(strings.TrimSuffix(string(text), "\n"), "\n") {
		switch {
		case strings.HasPrefix(line, "="):
			if got := "= " + runScenario(t, input); !*update && line != got {
				t.Errorf("%s:%d: %s\ngot  %s\nwant %s", file, i+1, input, got, line)
			}
			continue
		case strings.HasPrefix(line, "#"):
			comment = true
		case line != "":
			if !comment {
				t.Errorf("%s:%d: no comment says what this proves", file, i+1)
			}
			input, comment = line, false
			line += "\n= " + runScenario(t, input)
		}
		out.WriteString(line + "\n")
	}
	if *update {
		if err := os.WriteFile(file, []byte(out.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if out.String() != string(text) {
		t.Errorf("%s: a case has no result; run with -update and review the difference", file)
	}
}

// scenarioInput is the parsed input line of a scenario.
type scenarioInput struct {
	kind    string
	options Options
	members int
	votes   []string
}

func parseScenario(t *testing.T, line string) scenarioInput {
	head, votes, _ := strings.Cut(line, ":")
	words := strings.Fields(head)
	s := scenarioInput{kind: words[0], options: Options{N: 3, NotFoundOK: true}, votes: strings.Fields(votes)}
	for _, w := range words[1:] {
		name, v, _ := strings.Cut(w, "=")
		o := &s.options
		switch name {
		case "n":
			o.N = int(parseLevel(t, v))
		case "members":
			s.members = int(parseLevel(t, v))
		case "notfound_ok":
			o.NotFoundOK = v == "true"
		case "basic_quorum":
			o.BasicQuorum = v == "true"
		default:
			levels := map[string]*Level{"r": &o.R, "pr": &o.PR, "w": &o.W, "pw": &o.PW, "dw": &o.DW, "nc": &o.NodeConfirms}
			if levels[name] == nil {
				t.Fatalf("unknown word %q in %q", w, line)
			}
			*levels[name] = parseLevel(t, v)
		}
	}
	if s.members == 0 {
		s.members = s.options.N
	}
	return s
}

func parseLevel(t *testing.T, s string) Level {
	switch s {
	case "quorum":
		return LevelQuorum
	case "all":
		return LevelAll
	}
	v, err := strconv.Atoi(s)
	if err != nil {
		t.Fatal(err)
	}
	return Level(v)
}

func runScenario(t *testing.T, line string) string {
	s := parseScenario(t, line)
	slots := min(s.options.N, s.members)
	read, err := s.options.resolveReadQuorums(s.options.N, slots)
	write, werr := s.options.resolveWriteQuorums(s.options.N, slots)
	if err = cmp.Or(err, werr); err != nil {
		return err.Error()
	}
	var words []string
	say := func(o outcome, detail string, short shortfall) {
		switch {
		case o == quorumMet:
			words = append(words, "met"+detail)
		case o == quorumFailed:
			words = append(words, fmt.Sprintf("failed(%s %d/%d)", short.level, short.got, short.want))
		default:
			words = append(words, o.String())
		}
	}
	switch s.kind {
	case "levels":
		return fmt.Sprintf("r=%d pr=%d nc=%d; w=%d pw=%d dw=%d nc=%d",
			read.r, read.pr, read.nodeConfirms, write.w, write.pw, write.dw, write.nodeConfirms)
	case "read":
		tally := readTally{slots: slots, quorums: read, notFoundOK: s.options.NotFoundOK, basicQuorum: s.options.BasicQuorum}
		for i := range len(s.votes) + 1 {
			if i > 0 {
				voteRead(&tally, s.votes[i-1])
			}
			detail := ""
			if tally.values == 0 {
				detail = "(not found)"
			}
			say(tally.outcome(), detail, tally.failedQuorum())
		}
	case "write":
		tally := writeTally{slots: slots, quorums: write}
		for i := range len(s.votes) + 1 {
			if i > 0 {
				voteWrite(&tally, s.votes[i-1])
			}
			say(tally.outcome(), "", tally.failedQuorum())
		}
	default:
		t.Fatalf("unknown scenario %q", line)
	}
	return strings.Join(words, " ")
}

func voteRead(t *readTally, vote string) {
	switch vote {
	case "v":
		t.values++
	case "m":
		t.missing++
	case "fv":
		t.values++
		t.fallbackValues++
	case "fm":
		t.missing++
		t.fallbackMissing++
	case "x":
		t.failed++
	default:
		panic("unknown vote " + vote)
	}
}

func voteWrite(t *writeTally, vote string) {
	switch vote {
	case "a":
		t.acks++
	case "d":
		t.acks++
		t.durable++
	case "fa":
		t.acks++
		t.fallbacks++
	case "fd":
		t.acks++
		t.durable++
		t.fallbacks++
	case "x":
		t.failed++
	default:
		panic("unknown vote " + vote)
	}
}
