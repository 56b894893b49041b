package operations

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

func TestImportFromRiak(t *testing.T) {
	t.Parallel()
	node := startSingleNode(t)
	// The manual's dry run needs a node that lacks the type shop.
	t.Run("document", func(t *testing.T) {
		n := singleNode{t, node.Dev}
		defer n.dropAllBuckets()
		testImportAsDocumented(n, startFakeRiak(t))
	})
	for name, test := range map[string]func(singleNode, *fakeRiak, string){
		"objects": testImportObjects, "failures": testImportFailures, "checkpoint": testImportResumesFromCheckpoint,
		"data types": testImportDataTypes, "consistent type": testImportConsistentType,
	} {
		t.Run(name, func(t *testing.T) {
			riak := startFakeRiak(t)
			n := singleNode{t, node.Dev}
			defer n.dropAllBuckets()
			test(n, riak, "import --from-riak "+riak.url)
		})
	}
}

// dropAllBuckets prepares the node for the next test, whose import would report these buckets as only in Cartwheel.
func (n singleNode) dropAllBuckets() {
	t := n.t
	c, err := client.New(client.Config{Endpoints: []string{n.HTTPAddr(0)}, Timeout: e2e.ShortTimeout})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	types, err := c.Types(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, typ := range types {
		for name, err := range c.Buckets(t.Context(), typ, client.ListOptions{}) {
			if err == nil {
				_, err = c.DropBucket(t.Context(), client.Bucket{Type: typ, Name: name}, client.DropOptions{})
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}

func testImportAsDocumented(n singleNode, riak *fakeRiak) {
	riak.set("", "users", "ann", riakText("Ann"))
	riak.set("", "users", "bert", riakText("Bert"))
	riak.set("", "users", "carl", riakTombstone)
	riak.set("shop", "carts", "ann", riakText("milk"), riakText("eggs"))
	runSection(n.t, n.Dev, "docs/operate/migrate-from-riak.md", "Import the data", "RIAK="+riak.url+"\n")
	riak.set("", "users", "bert", riakTombstone)
	runSection(n.t, n.Dev, "docs/operate/migrate-from-riak.md", "Keys that were deleted between the passes", "RIAK="+riak.url+"\n")
	riak.set("shop", "devices", "phone", riakText("1"))
	riak.set("shop", "devices", "\x9f\xffid", riakText("2"))
	runSection(n.t, n.Dev, "docs/operate/migrate-from-riak.md", "Buckets that Riak cannot list", "RIAK="+riak.url+"\n")
	riak.set("hits", "pages", "home", riakTyped("counter", "42"))
	runSection(n.t, n.Dev, "docs/operate/migrate-from-riak.md", "Import data types", "RIAK="+riak.url+"\n")
}

func testImportObjects(n singleNode, riak *fakeRiak, command string) {
	t, bucket := n.t, client.Bucket{Type: "shop", Name: "a+b/%41"}
	command += " --type shop"
	c, err := client.New(client.Config{Endpoints: []string{n.HTTPAddr(0)}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	set := func(key string, values ...riakValue) { riak.set(bucket.Type, bucket.Name, key, values...) }
	expectValues := func(key string, want ...string) *client.Object {
		t.Helper()
		o, err := c.Get(t.Context(), bucket.Key(key), client.GetOptions{Resolve: client.ResolveSiblings})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, v := range o.Values {
			got = append(got, string(v.Body))
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("%q has %q, want %q", key, got, want)
		}
		return o
	}
	names := []string{"a b", "a+b", "a%20b", "100%", "a/b?c#d", "..", "я\n\"}{"}
	for _, key := range names {
		set(key, riakText(key))
	}
	rich := riakValue{"Content-Type: text/html;charset=utf-8\nContent-Encoding: gzip\nX-Riak-Meta-Colour: red, blue\n" +
		"x-riak-index-age_int: 7\nx-riak-index-age_int: 8\nLink: </buckets/b/keys/x%2Cy>; riaktag=\"t\"\n", "\x1f\x8b\r\n"}
	set("rich", rich)
	set("siblings", rich, riakTombstone, riakText(""), riakText("twin"), riakText("twin"))
	set("survivor", riakTombstone, riakText("alive"))
	set("resolved", riakText("a"), riakText("b"))
	set("tombstones", riakTombstone, riakTombstone)
	set("reaped")
	riak.withLock(func() { riak.failingLists = 1 })
	n.expectCommand(command, 0, "11 keys in Riak, 11 in Cartwheel; 11 copied, 2 with siblings, 2 deleted in Riak\n", "precommit is set")
	n.expectCommand(command, 0, "0 copied, 11 already present")
	for _, key := range names {
		expectValues(key, key)
	}
	expectValues("siblings", "", rich.body, "twin", "twin")
	v := expectValues("rich", rich.body).Values[0]
	const want = `text/html; charset=utf-8 gzip map[colour:red, blue] map[Link:[</buckets/b/keys/x%2Cy>; riaktag="t"] X-Riak-Index-Age_int:[7, 8]]`
	if got := fmt.Sprintf("%s %s %v %v", v.ContentType, v.ContentEncoding, v.Meta, v.Extra); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}

	// Change keys in both Riak and Cartwheel, and import again.
	chosen := client.Value{ContentType: "text/plain", Body: []byte("a")}
	if _, err := c.Put(t.Context(), bucket.Key("resolved"), chosen, client.PutOptions{Context: expectValues("resolved", "a", "b").Context}); err != nil {
		t.Fatal(err)
	}
	n.expectCommand("delete --type shop "+bucket.Name+" rich", 0)
	set("a b", riakText("changed"))
	set("survivor", riakText("alive"), riakText("beside"))
	set("..", riakTombstone)
	n.expectCommand(command, 7, "1 copied", "3 different and left unchanged", "1 only in Cartwheel", "rich: the key was deleted in Cartwheel",
		"resolved: the key has different values in Cartwheel")
	expectValues("resolved", "a")
	expectValues("a b", "a b")
	expectValues("survivor", "alive", "beside")
	n.expectCommand(command+" --replace", 7, "3 copied", "..: the key was deleted in Riak")
	expectValues("resolved", "a", "b")
	expectValues("a b", "changed")
	n.expectCommand("bucket drop --yes --type shop "+bucket.Name, 0)
	n.expectCommand(command+" --replace", 0, "10 keys in Riak, 10 in Cartwheel; 10 copied")
	expectValues("siblings", "", rich.body, "twin", "twin")
}

func testImportConsistentType(n singleNode, riak *fakeRiak, command string) {
	command += " --type strong"
	riak.set("strong", "names", "ann", riakText("1"))
	first, code := lab.Run(n.t, e2e.LongTimeout, e2e.Command{Args: append(strings.Fields(command), "--endpoint", n.HTTPAddr(0))})
	if code != 0 || first.Stdout.CheckContains("1 copied") != nil || first.Stderr.CheckContains("have no effect") == nil {
		n.t.Errorf("the first import has exited with %d: %s", code, first.Stderr.String())
	}
	n.expectCommand("put names ann 2 --type strong --if-absent", 7, "the key has version")
	n.expectCommand(command, 0, "0 copied, 1 already present")
	riak.set("strong", "names", "ann", riakText("changed"))
	n.expectCommand(command, 7, "1 different and left unchanged")
	n.expectCommand(command+" --replace", 0, "1 copied")
	n.expectCommand("delete names ann --type strong", 0)
	n.expectCommand(command, 0, "1 copied")
	n.expectCommand("get names ann --type strong", 0, "changed")
	riak.set("strong", "names", "ann", riakTombstone)
	riak.set("strong", "names", "large", riakText(strings.Repeat("x", 2_000_000)))
	n.expectCommand(command+" --replace --delete-surplus", 0, "1 key in Riak, 1 in Cartwheel; 1 copied", "1 deleted from Cartwheel")
}

func testImportDataTypes(n singleNode, riak *fakeRiak, command string) {
	t := n.t
	c, err := client.New(client.Config{Endpoints: []string{n.HTTPAddr(0)}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	expectValue := func(typ, want string) {
		t.Helper()
		v, err := c.GetTyped(t.Context(), client.Key{Type: cmp.Or(typ, "default"), Bucket: "typed", Key: "k"}, client.TypedGetOptions{})
		if err != nil || string(v.JSON) != want {
			t.Errorf("the type %q has %+v, %v; want %s", typ, v, err, want)
		}
	}
	command += " --bucket typed --keep-props --type="
	for _, row := range []struct{ typ, first, second string }{
		{"", "5", "-3"}, {"hits", "9007199254740993", "8"}, {"tags", `["a","b"]`, `["b","c"]`}, {"seen", `["a"]`, `["a","b"]`},
		{"maps", `{"f_flag":true,"m_map":{"n_counter":2,"s_set":["x"]},"r_register":"r"}`, `{"f_flag":false,"m_map":{"n_counter":3}}`},
	} {
		importType := command + cmp.Or(row.typ, "default")
		dataType := cmp.Or(riakDataTypes[row.typ], "counter")
		riak.set(row.typ, "typed", "k", riakTyped(dataType, row.first))
		riak.set(row.typ, "typed", "deleted", riakTombstone)
		n.expectCommand(importType, 0, "1 key in Riak, 1 in Cartwheel; 1 copied, 1 deleted in Riak")
		n.expectCommand(importType, 0, "0 copied, 1 already present")
		riak.set(row.typ, "typed", "k", riakTyped(dataType, row.second))
		n.expectCommand(importType, 7, "1 different and left unchanged")
		expectValue(row.typ, row.first)
		n.expectCommand(importType+" --replace", 0, "1 copied")
		expectValue(row.typ, row.second)
	}

	riak.set("", "typed", "k", riakTyped("counter", "2"), riakTyped("counter", "3"))
	n.expectCommand("delete typed k", 0)
	n.expectCommand(command+"default", 7, "the key was deleted in Cartwheel")
	n.expectCommand(command+"default --replace", 0, "1 copied")
	expectValue("", "5")

	riak.set("tags", "typed", "k", riakTyped("set", `["a",null]`))
	n.expectCommand(command+"tags --replace", 7, "1 failed", "each element of a set must be a string")
	expectValue("tags", `["b","c"]`)
	riak.set("visitors", "typed", "a", riakTyped("hll", "7"))
	riak.set("visitors", "typed", "b", riakTyped("hll", "8"))
	n.expectCommand(command+"visitors", 7, "2 keys not imported: the HyperLogLog sketches of Riak use a different hash function")
	n.expectCommand("type create taken", 0)
	n.expectCommand(command+"taken", 7, "not imported: the bucket type has the data type set in Riak but no data type in Cartwheel")
}

func testImportFailures(n singleNode, riak *fakeRiak, command string) {
	riak.set("", "odd", "good", riakText("v"))
	riak.set("", "odd", "large", riakText(strings.Repeat("x", 8_000_001)))
	riak.set("", "odd", "\xff", riakText("v"))
	riak.set("", "odd", "counter", riakTyped("counter", "1"), riakText("beside"))
	riak.set("", "odd", "two", riakText("a"), riakText("b"))
	riak.set("", "used", "k", riakText("v"))
	n.expectCommand("put used mine v", 0)
	n.expectCommand(command, 7, "4 keys in Riak, 1 in Cartwheel; 1 copied, 3 failed", "odd/large: ", "not valid UTF-8",
		"cannot read all of its values as one counter", "keeps only one value per key",
		"used/mine: the key is only in Cartwheel",
		"used: allow_mult is false in Riak but true in Cartwheel", "the data does not match Riak in 2 of 2 buckets")
	n.expectCommand(command+" --bucket mistyped", 0, "Riak lists no keys in this bucket")
	n.expectCommand(command+" --type none", 1, `has no bucket type "none"`)
	riak.withLock(func() { riak.failingLists = 1 })
	n.expectCommand(command+" --bucket used --retry-for 0s", 7, `read from Riak: the list is incomplete: "timeout"`)
	n.expectCommand("import", 2, "--from-riak")
	n.expectCommand("import --from-riak http://"+n.HTTPAddr(0), 2, "both the source and the target")
	// If the two addresses are swapped, nothing must be written to Riak.
	if p, code := lab.Run(n.t, e2e.LongTimeout, e2e.Command{Args: []string{"import", "--from-riak", n.HTTPAddr(0), "--endpoint", riak.url}}); code != 1 {
		n.t.Errorf("into Riak: exit code %d: %s", code, p.Stderr.String())
	}
}

func testImportResumesFromCheckpoint(n singleNode, riak *fakeRiak, command string) {
	for i := range 1100 {
		riak.set("", "many", fmt.Sprint(i), riakText("v"))
	}
	dir := n.t.TempDir()
	command += " --retry-for 0s --checkpoint " + filepath.Join(dir, "state")
	riak.withLock(func() { riak.failsAfter = 1050 })
	n.expectCommand(command, 1, "the import stopped after", "read from Riak: ")

	// The continued import compares the first 1,000 keys again.
	riak.withLock(func() { riak.failsAfter, riak.reads = 0, 0 })
	n.expectCommand(command+" --keep-props", 1, "another input")
	n.expectCommand(command, 0, "1100 keys in Riak, 1100 in Cartwheel")
	riak.withLock(func() {
		if riak.reads < 1100 {
			n.t.Errorf("the continued import has read only %d keys", riak.reads)
		}
	})
	if left := e2e.ReadDir(n.t, dir); len(left) > 0 {
		n.t.Errorf("the checkpoint was not removed: %v", left)
	}
}
