package index

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"cartwheel/internal/data/props"
)

// catalogTest keeps a catalog up to date with the properties of the type "t" and its buckets.
type catalogTest struct {
	*testing.T
	table   *props.Table
	set     *props.Set
	catalog *catalog
}

func newCatalogTest(t *testing.T) *catalogTest {
	table, err := props.NewTable(props.Config{Node: "n", Defaults: props.Defaults{N: 3}, Save: func([]byte) error { return nil }}, nil)
	ct := &catalogTest{T: t, table: table, catalog: emptyCatalog}
	ct.must(err)
	ct.change("", `"r":1`)
	return ct
}

func (t *catalogTest) must(err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// change sets a property of a bucket, or of the type if bucket is empty.
func (t *catalogTest) change(bucket, property string) {
	body := []byte(`{"props":{` + property + `}}`)
	c, err := props.ParseTypeChange("t", body)
	if bucket != "" {
		c, err = props.ParseChange("t", bucket, body)
	}
	t.must(err)
	_, err = t.table.Apply(c)
	t.must(err)
}

func (t *catalogTest) update() (old *catalog) {
	old = t.catalog
	next, err := old.updated(t.set, t.table.Set())
	t.must(err)
	t.set, t.catalog = t.table.Set(), next
	return old
}

func TestUpdatedCatalogEqualsANewOne(t *testing.T) {
	ct, random := newCatalogTest(t), rand.New(rand.NewPCG(1, 2))
	buckets := []string{"", "a", "b", "c"}
	declarations := []string{`{"f_bin":"/f","g_bin":null}`, `null`, `{"f_bin":"/f"}`, `{"f_bin":"/other"}`, `{"f_bin":"/f","g_bin":"/g"}`}
	inStore := map[ID]bool{}
	for step := range 300 {
		for range 1 + random.IntN(3) {
			bucket, allowed := buckets[random.IntN(len(buckets))], declarations
			if bucket != "" { // A bucket cannot remove an index that it inherits.
				allowed = declarations[1:]
			}
			ct.change(bucket, `"indexes":`+allowed[random.IntN(len(allowed))])
		}
		old := ct.update()
		want, err := emptyCatalog.updated(nil, ct.set)
		ct.must(err)

		isWanted, _ := ct.catalog.IndexesSince(old)
		maps.Copy(inStore, isWanted)
		withDropped := len(inStore)
		maps.DeleteFunc(inStore, func(_ ID, isWanted bool) bool { return !isWanted })
		if !slices.Equal(slices.Sorted(maps.Keys(inStore)), slices.Sorted(slices.Values(want.Indexes()))) {
			t.Fatalf("step %d: the store would have the indexes %v, want %v", step, inStore, want.Indexes())
		}
		if drops := ct.catalog.drops - old.drops; drops != withDropped-len(inStore) {
			t.Fatalf("step %d counts %d drops, want %d", step, drops, withDropped-len(inStore))
		}
		for _, bucket := range buckets {
			for _, field := range []string{"f_bin", "g_bin"} {
				if ct.catalog.lookup("t", bucket, field).id != want.lookup("t", bucket, field).id {
					t.Fatalf("step %d: the bucket %q has the wrong index for %s", step, bucket, field)
				}
			}
		}
	}
}

func TestChangeLeavesOtherBucketsIndexesAlone(t *testing.T) {
	ct := newCatalogTest(t)
	for i := range 50 {
		ct.change(fmt.Sprint(i), `"indexes":{"f_bin":"/f"}`)
		// The index of header terms is always included.
		old := ct.update()
		if isWanted, _ := ct.catalog.IndexesSince(old); len(isWanted) != 2 {
			t.Fatalf("declaration %d makes the store visit %d indexes, want 2", i, len(isWanted))
		}
	}

	ct.change("7", `"r":2`)
	ct.change("", `"w":1`)
	if old := ct.update(); old != ct.catalog {
		t.Error("a change of quorums has replaced the catalog")
	}
}
