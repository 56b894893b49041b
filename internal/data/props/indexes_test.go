package props

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"cartwheel/internal/data/index/terms"
	"cartwheel/vclock"
)

func changeIndexes(table *Table, value string) error {
	c, err := ParseChange("", "b", []byte(`{"props":{"indexes":`+value+`}}`))
	if err == nil {
		_, err = table.Apply(c)
	}
	return err
}

func mustChangeIndexes(t *testing.T, table *Table, value string) {
	t.Helper()
	if err := changeIndexes(table, value); err != nil {
		t.Fatal(err)
	}
}

// replaceIndexes returns the delta with which the PreviousRelease sets "indexes" after it has seen s.
func replaceIndexes(s *Set, value string) []byte {
	k, at := newKey("", "b"), stamp{1, "old"}
	if e := s.entry(k); e != nil {
		at.time += e.latestTime()
	}

	r := register{at, json.RawMessage(value)}
	return encodeDocument([][]byte{encodeBucket(k, state{props: map[string]register{indexesName: r, indexesInForce: r}})})
}

// wantIndexes checks the declarations in effect, the shown ones, and the stored ones that the PreviousRelease reads.
func wantIndexes(t *testing.T, table *Table, want string) {
	t.Helper()
	s := table.Set()
	if got := Indexes.Get(s.Bucket("", "b")); got != want {
		t.Errorf("the indexes are %s, want %s", got, want)
	}

	shown := mustMarshal(s.JSON("", "b"))
	if got := s.JSON("", "b")[indexesName]; string(got) != want || strings.Contains(string(shown), hiddenPrefix) {
		t.Errorf("clients see %s, want the indexes %s", shown, want)
	}

	states, err := decodeDocument(s.Encode())
	if err != nil {
		t.Fatal(err)
	}
	stored := states[newKey("", "b")].props
	if twin := stored[indexesInForce]; string(twin.value) != want || twin.stamp != stored[indexesName].stamp {
		t.Errorf("the document is %s, want the indexes %s", s.Encode(), want)
	}
}

func TestDeclarationsAddUp(t *testing.T) {
	table, _ := newTable(t, "n1")
	for _, step := range [][2]string{
		{`{"a_bin":"/a"}`, `{"a_bin":"/a"}`},
		{`{"B_bin":["/b"]}`, `{"a_bin":"/a","b_bin":"/b"}`},
		{`{"A_bin":null,"b_bin":"/c","absent_bin":null}`, `{"b_bin":"/c"}`},
		{`null`, ``},
		{`{"a_bin":"/a"}`, `{"a_bin":"/a"}`},
		{`{"a_bin":null}`, ``},
	} {
		mustChangeIndexes(t, table, step[0])
		wantIndexes(t, table, step[1])
	}

	if strings.Contains(string(table.Set().Encode()), "absent_bin") {
		t.Error("the removal of an index that never existed takes space")
	}
	if changeIndexes(table, `{"a":null}`) == nil {
		t.Error("the removal of an invalid name was accepted")
	}
}

func TestIndexesFollowThePreviousRelease(t *testing.T) {
	table, _ := newTable(t, "n1")
	stored := replaceIndexes(table.Set(), `{"a_bin":"/a","b_bin":"/b"}`)
	merge(t, table, stored)
	if got := table.Set().Encode(); string(got) != string(stored) {
		t.Errorf("an upgrade has changed the document to %s", got)
	}

	mustChangeIndexes(t, table, `{"b_bin":null,"c_bin":"/c"}`)
	wantIndexes(t, table, `{"a_bin":"/a","c_bin":"/c"}`)

	outdated := table.Set().Encode()
	merge(t, table, replaceIndexes(table.Set(), `{"b_bin":"/b","c_bin":"/other"}`))
	merge(t, table, outdated)
	mustChangeIndexes(t, table, `{"d_bin":"/d"}`)
	wantIndexes(t, table, `{"b_bin":"/b","c_bin":"/other","d_bin":"/d"}`)

	// A replacement must stay in effect when a concurrent summary with a later stamp overwrites it.
	other, _ := newTable(t, "n2")
	merge(t, table, replaceIndexes(table.Set(), `{"e_bin":"/e"}`))
	mustChangeIndexes(t, other, `{"f_bin":"/f"}`)
	merge(t, table, other.Set().Encode())
	if !table.Set().HasOwnIndex("", "b", "e_bin") || table.Set().HasOwnIndex("", "b", "d_bin") {
		t.Errorf("the indexes are %s", Indexes.Get(table.Set().Bucket("", "b")))
	}
}

// Each node changes its own index, and the nodes exchange their documents at random.
func TestConcurrentDeclarationsConverge(t *testing.T) {
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(seed, 0))
		want := map[string]string{"old_bin": "/old"}
		var tables []*Table
		for i := range 3 {
			table, _ := newTable(t, fmt.Sprint("n", i))
			merge(t, table, replaceIndexes(table.Set(), `{"old_bin":"/old"}`))
			tables = append(tables, table)
		}

		for step := range 20 {
			i := rng.IntN(len(tables))
			switch field := fmt.Sprintf("n%d_bin", i); rng.IntN(3) {
			case 0:
				want[field] = fmt.Sprint("/", step)
				mustChangeIndexes(t, tables[i], fmt.Sprintf(`{%q:%q}`, field, want[field]))
			case 1:
				delete(want, field)
				mustChangeIndexes(t, tables[i], fmt.Sprintf(`{%q:null}`, field))
			default:
				merge(t, tables[i], tables[rng.IntN(len(tables))].Set().Encode())
			}
		}

		for _, table := range tables {
			merge(t, tables[0], table.Set().Encode())
		}
		for _, table := range tables {
			merge(t, table, tables[0].Set().Encode())
			wantIndexes(t, table, string(mustMarshal(want)))
			if table.Set().Digest() != tables[0].Set().Digest() {
				t.Errorf("seed %d: the documents differ", seed)
			}
		}
	}
}

func TestOnlyARaceExceedsTheLimitOfDeclarations(t *testing.T) {
	first, _ := newTable(t, "n1")
	second, _ := newTable(t, "n2")
	for i := range terms.MaxDeclarations {
		mustChangeIndexes(t, first, fmt.Sprintf(`{"f%d_bin":"/f"}`, i))
	}
	for _, value := range []string{`{"more_bin":"/f"}`, `{"more_bin":"/f","absent_bin":null}`, `{"more_bin":"/f","f1_bin":"/g"}`} {
		if changeIndexes(first, value) == nil {
			t.Errorf("%s exceeds the limit, but was accepted", value)
		}
	}
	mustChangeIndexes(t, first, `{"absent_bin":null}`)
	mustChangeIndexes(t, first, `{"f0_bin":null,"more_bin":"/f"}`)

	mustChangeIndexes(t, second, `{"racing_bin":"/f"}`)
	merge(t, first, second.Set().Encode())
	mustChangeIndexes(t, first, `{"more_bin":"/g"}`)

	restored, _ := newTable(t, "n3")
	changes, _, err := restored.Set().Lacking(first.Set().EncodeForBackup(), "", "", false)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := restored.Apply(changes...); err != nil {
		t.Fatal(err)
	}
	declared, err := terms.ParseDeclarations(Indexes.Get(restored.Set().Bucket("", "b")))
	if len(declared) != terms.MaxDeclarations+1 {
		t.Errorf("the restored bucket has %d indexes (%v)", len(declared), err)
	}
}

func TestDeclarationKeepsAValueWithoutEffect(t *testing.T) {
	table, _ := newTable(t, "n1")
	legacy := state{props: map[string]register{indexesName: {stamp{1, "old"}, json.RawMessage(`["mine"]`)}}}
	merge(t, table, encodeDocument([][]byte{encodeBucket(newKey("", "b"), legacy)}))
	if changeIndexes(table, `{"a_bin":"/a"}`) == nil {
		t.Error("a declaration has replaced the stored value")
	}

	mustChangeIndexes(t, table, `null`)
	mustChangeIndexes(t, table, `{"a_bin":"/a"}`)
	wantIndexes(t, table, `{"a_bin":"/a"}`)
}

func TestBucketCannotRemoveAnInheritedIndex(t *testing.T) {
	table, _ := newTable(t, "n1")
	applyType(t, table, "t", `{"props":{"indexes":{"a_bin":"/a"}}}`)

	c, err := ParseChange("t", "b", []byte(`{"props":{"indexes":{"a_bin":null}}}`))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := table.Apply(c); err == nil || !strings.Contains(err.Error(), "inherits") {
		t.Errorf("the removal returned %v", err)
	}
}

// The reset comes after the declaration, but before the summary, whose time is one tick later.
func TestSummaryDoesNotOutlastAReset(t *testing.T) {
	table, _ := newTable(t, "n1")
	mustChangeIndexes(t, table, `{"a_bin":"/a"}`)

	k := newKey("", "b")
	declared := table.Set().entry(k).props[indexPrefix+"a_bin"]
	merge(t, table, encodeDocument([][]byte{encodeBucket(k, state{reset: stamp{declared.time, "n2"}})}))
	wantIndexes(t, table, ``)
}

// A release that knows no indexes replaces only the visible property, which turns the indexes off.
func TestValueWithoutEffectEndsTheDeclarations(t *testing.T) {
	table, _ := newTable(t, "n1")
	mustChangeIndexes(t, table, `{"a_bin":"/a"}`)

	k := newKey("", "b")
	visible := register{stamp{table.Set().entry(k).latestTime() + 1, "old"}, json.RawMessage(`{"b_bin":"/b"}`)}
	merge(t, table, encodeDocument([][]byte{encodeBucket(k, state{props: map[string]register{indexesName: visible}})}))
	if got := Indexes.Get(table.Set().Bucket("", "b")); got != "" {
		t.Errorf("the indexes are %s", got)
	}
}

// The nodes declare, remove, replace and reset at random times, and some of them run the PreviousRelease, which computes no summary.
func TestIndexesConvergeWithResetsAndThePreviousRelease(t *testing.T) {
	k := newKey("", "b")
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var states [4]state
		receive := func(i int, delta state) bool {
			merged, isChanged := states[i].merge(delta)
			if isCurrentRelease := i > 0; isChanged && isCurrentRelease {
				merged = merged.withIndexSummary()
			}
			states[i] = merged
			return isChanged
		}

		for range 12 {
			i := rng.IntN(len(states))
			at := stamp{states[i].latestTime() + 1 + vclock.Time(rng.IntN(3)), fmt.Sprint("n", i)}
			values := []string{`{"a_bin":"/a"}`, `{"b_bin":"/b"}`, `{"a_bin":"/c","b_bin":null}`, `{"a_bin":null}`, `null`}
			c, err := ParseChange("", "b", []byte(`{"props":{"indexes":`+values[rng.IntN(len(values))]+`}}`))
			if err != nil {
				t.Fatal(err)
			}

			switch action := rng.IntN(8); {
			case action == 0:
				receive(i, state{reset: at})
			case action < 4:
				receive(i, states[rng.IntN(len(states))])
			case i == 0:
				receive(i, c.toState(at))
			default:
				receive(i, c.withIndexRegisters(states[i], at))
			}
		}

		for round, isChanged := 0, true; isChanged; round++ {
			if round == 5 {
				t.Fatalf("seed %d: the states keep changing", seed)
			}
			isChanged = false
			for pair := range len(states) * len(states) {
				isChanged = receive(pair/len(states), states[pair%len(states)]) || isChanged
			}
		}
		for _, s := range states {
			isEqual := string(encodeBucket(k, s)) == string(encodeBucket(k, states[0]))
			isSummarized := !s.hasIndexRegisters() || string(s.props[indexesInForce].value) == string(summarizeIndexes(s.indexRegisters()))
			if !isEqual || !isSummarized {
				t.Fatalf("seed %d: one node has %s, and the first has %s", seed, encodeBucket(k, s), encodeBucket(k, states[0]))
			}
		}
	}
}

// The replacement happens to equal its own summary. It must still reach the registers before a concurrent summary overwrites it.
func TestReplacementSurvivesALaterSummary(t *testing.T) {
	table, _ := newTable(t, "n1")
	mustChangeIndexes(t, table, `{"a_bin":"/a"}`)
	k := newKey("", "b")
	before := table.Set().entry(k).state

	c, err := ParseChange("", "b", []byte(`{"props":{"indexes":{"c_bin":"/c"}}}`))
	if err != nil {
		t.Fatal(err)
	}
	concurrent, _ := before.merge(c.withIndexRegisters(before, stamp{before.latestTime() + 100, "n2"}))

	merge(t, table, replaceIndexes(table.Set(), `{"b_bin":"/b"}`))
	merge(t, table, encodeDocument([][]byte{encodeBucket(k, concurrent.withIndexSummary())}))
	wantIndexes(t, table, `{"b_bin":"/b","c_bin":"/c"}`)
}
