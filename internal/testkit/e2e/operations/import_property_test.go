package operations

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

const randomKeys = 8

// Each history has a first pass and three last passes, between which Riak's keys and faults change.
func TestImportThatSucceedsHasCopiedEverything(t *testing.T) {
	t.Parallel()
	node := startSingleNode(t)
	seed := longtest.Seed(t)
	exits := map[int]int{}
	for history := range uint64(40) {
		t.Run(fmt.Sprint(history), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, history))
			m := newMigration(t, node, fmt.Sprint("random", history))
			defer m.dropAllBuckets()
			if err := m.client.SetTypeProperties(t.Context(), m.bucket.Type, map[string]any{"allow_mult": true}); err != nil {
				t.Fatal(err)
			}
			for pass, flags := range []string{m.quickPass(), "--replace", "--replace --delete-surplus", "--replace --delete-surplus"} {
				m.changeRandomly(random, pass > 0)
				exits[m.checkPass(flags)]++
			}
		})
	}
	t.Attr("exits", fmt.Sprint(exits))
	if len(exits) != 3 || exits[0] == 0 || exits[1] == 0 || exits[7] == 0 {
		t.Errorf("the exit codes %v must be 0, 1 and 7", exits)
	}
}

// changeRandomly writes and deletes keys, and gives at most one key a fault, so that no fault hides another.
// Only a last pass meets outdated replicas, because a first pass may copy their values.
func (m migration) changeRandomly(random *rand.Rand, isLastPass bool) {
	m.riak.mu.Lock()
	defer m.riak.mu.Unlock()
	m.riak.omits = nil
	m.riak.outdated = nil
	m.riak.silentList = 0
	m.riak.isNodeDown = false
	clear(m.riak.primariesDown)
	clear(m.riak.listed)

	pick := func(texts ...string) string { return texts[random.IntN(len(texts))] }
	value := func() riakValue {
		return riakWith(pick("author: a", "x-riak-custom: 1", "note: a: b, c"), pick("", "v", "w", "\r\nv", "a\r\n\r\nb"))
	}
	for i := range randomKeys {
		key := m.bucket.Key(fmt.Sprint(i))
		switch random.IntN(12) {
		case 0:
			delete(m.riak.objects, key)
		case 1:
			m.riak.objects[key] = []riakValue{riakTombstone}
		case 2, 3:
			m.riak.objects[key] = []riakValue{value(), riakTombstone, value()}
		default:
			m.riak.objects[key] = []riakValue{value()}
		}
	}

	victim := m.bucket.Key(fmt.Sprint(random.IntN(randomKeys)))
	missingFrom := random.Uint64()
	switch random.IntN(13) {
	case 0:
		m.riak.objects[victim] = []riakValue{riakUnreadable}
	case 1, 2:
		odd := riakWith(pick(slices.Concat(lineBreaks, oddMetadata)...), "value")
		m.riak.objects[victim] = []riakValue{odd, value()}[:1+random.IntN(2)]
	case 3:
		m.riak.primariesDown[victim] = true
	case 4:
		m.riak.omits = func(_ int, _ string, k client.Key) bool { return k == victim }
	case 5, 6:
		m.riak.omits = func(list int, _ string, k client.Key) bool { return k == victim && missingFrom>>list&1 == 1 }
	case 7, 8:
		if isLastPass {
			old := []riakValue{riakText("outdated"), riakTombstone}[random.IntN(2)]
			m.riak.outdated = map[client.Key][]riakValue{victim: {old}}
		}
	case 9, 10:
		lists := 2
		if isLastPass {
			lists = 10
		}
		m.riak.silentList = m.riak.lists + 1 + random.IntN(lists)
		m.riak.isNodeDown = random.IntN(3) == 0
	}
}

// checkPass runs one import, compares each key with the mock's state, and returns the exit code.
func (m migration) checkPass(flags string) int {
	var before [randomKeys][]string
	for i := range before {
		before[i] = m.describeStored(fmt.Sprint(i))
	}
	var hasSilentList bool
	m.riak.withLock(func() { hasSilentList = m.riak.silentList > 0 })
	retryFor := "0s"
	if hasSilentList {
		retryFor = "100ms"
	}
	args := strings.Fields(m.command(flags + " --clients 2 --retry-for " + retryFor + " --endpoint " + m.HTTPAddr(0)))
	p, code := lab.Run(m.t, e2e.LongTimeout, e2e.Command{Args: args})

	m.riak.mu.Lock()
	defer m.riak.mu.Unlock()
	for i := range before {
		key := m.bucket.Key(fmt.Sprint(i))
		var want []string
		for _, v := range m.riak.objects[key] {
			if v != riakTombstone {
				want = append(want, v.header+"\n"+v.body)
			}
		}
		slices.Sort(want)

		_, hasTrace := m.riak.objects[key]
		mustMatch := code == 0 && (m.riak.listed[key] || len(before[i]) > 0 || hasSilentList && hasTrace)
		got := m.describeStored(key.Key)
		if !slices.Equal(got, want) && (mustMatch || !slices.Equal(got, before[i])) {
			m.t.Errorf("import %s exited with %d, and %v went from %q to %q, but Riak has %q:\n%s", flags, code, key, before[i], got, want, p.Stdout.String())
		}
	}
	return code
}

// describeStored returns a key's values in the mock's notation, sorted.
func (m migration) describeStored(key string) (values []string) {
	for _, v := range m.stored(key) {
		header := "Content-Type: " + v.ContentType + "\n"
		for name, value := range v.Meta {
			header += name + ": " + value + "\n"
		}
		values = append(values, header+"\n"+string(v.Body))
	}
	slices.Sort(values)
	return values
}
