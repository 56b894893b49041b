package operations

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

// cacheRounds has one script for each tool. Each script reads the key k, writes $ROUND to that key,
// creates the key $ROUND, and prints the value and the number of keys. The clients also add one to
// a counter and to the size of a set, and print both.
var cacheRounds = map[string]string{
	"command": `cartwheel get command k >/dev/null 2>&1 || test $ROUND = 1
cartwheel put command k $ROUND
cartwheel put command $ROUND x
echo $(cartwheel get command k) $(cartwheel count command)`,

	"python": `PYTHONPATH=$ROOT/clients/python/src python3 -B -c '
import cartwheel, os
db = cartwheel.Client(os.environ["CARTWHEEL_ENDPOINT"], token=os.environ["CARTWHEEL_TOKEN"] or None, timeout=60)
n, bucket, counter, cart = os.environ["ROUND"], db.bucket("python"), db.counter("python", "k"), db.set("python", "k")
bucket.get("k")
bucket.put("k", n)
bucket.put(n, "x")
counter.increment()
cart.add(n, "tea")
cart.remove("tea")
print(bucket.get("k"), len(list(bucket.keys())), counter.get(), len(cart.get()))'`,

	"javascript": `node --input-type=module -e '
const { ROOT, ROUND, CARTWHEEL_ENDPOINT, CARTWHEEL_TOKEN } = process.env;
const { createClient } = await import(ROOT + "/clients/js/src/node.js");
const db = createClient({ endpoints: [CARTWHEEL_ENDPOINT], token: CARTWHEEL_TOKEN || undefined, timeout: 60000 });
const bucket = db.bucket("js"), counter = db.counter("js", "k"), cart = db.set("js", "k");
await bucket.get("k");
await bucket.put("k", ROUND);
await bucket.put(ROUND, "x");
await counter.increment();
await cart.add([ROUND, "tea"]);
await cart.remove("tea");
let keys = 0;
for await (const _ of bucket.keys()) keys++;
console.log([await bucket.get("k"), keys, await counter.get(), (await cart.get()).length].join(" "));
db.close();'`,
}

func TestClientsBehindCachingProxy(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash", "nginx")
	e2e.RequirePython(t)
	e2e.RequireNodeJS(t)

	for _, mode := range []string{"off", "require"} {
		t.Run("auth="+mode, func(t *testing.T) {
			t.Parallel()
			s, n, addr := startCachedNode(t, mode)
			for round := 1; round <= 3; round++ {
				runCacheRound(t, s, round)
				runGoCacheRound(t, s, round)
			}
			if stored := e2e.ReadDir(t, filepath.Join(s.dir, "cache")); len(stored) > 0 {
				t.Errorf("the clients have left %d responses in the cache", len(stored))
			}

			const path = "/buckets/command/keys/k"
			if got := sendRequest(t, "GET", addr, path, "", "Authorization", "Bearer "+s.env["CARTWHEEL_TOKEN"]); got.body != "3" {
				t.Fatalf("the first read returns %d %s", got.status, got.body)
			}
			s.runStep(e2e.Step{Commands: "cartwheel put command k 4"})
			again := sendRequest(t, "GET", addr, path, "")
			if mode == "off" && again.body != "4" {
				t.Errorf("the proxy has cached a plain value: %d %s", again.status, again.body)
			}
			if mode == "require" && again.status != 401 {
				t.Errorf("a read without a token returns %d %s", again.status, again.body)
			}

			s.runStep(e2e.Step{Commands: "cartwheel status --check && echo passed", WantLines: []string{"passed"}})
			n.Stop(t, syscall.SIGKILL)
			if out, err := s.runShell("cartwheel status --check"); err == nil || checkReadyOverHTTP(addr) == nil {
				t.Errorf("a stopped cluster is healthy or ready: %s", out)
			}
		})
	}
}

// startCachedNode starts a node behind an nginx that caches every status, and returns a shell that uses that proxy.
func startCachedNode(t *testing.T, mode string) (s *deployment, n *e2e.Node, addr string) {
	s = &deployment{t: t, dir: t.TempDir(), env: map[string]string{"ROOT": lab.Root, "CARTWHEEL_TOKEN": ""}}
	n = lab.NewNode(t, "a", t.TempDir(), "--partitions=16", "--allow-host=carts.example")
	if mode == "require" {
		s.runStep(e2e.Step{Commands: "cartwheel token add admin --role admin --tokens tokens.yaml >admin.token"})
		token, err := os.ReadFile(filepath.Join(s.dir, "admin.token"))
		if err != nil {
			t.Fatal(err)
		}
		s.env["CARTWHEEL_TOKEN"] = strings.TrimSpace(string(token))
		n.Args = append(n.Args, "--tokens", filepath.Join(s.dir, "tokens.yaml"))
	}
	n.Start(t)
	n.AwaitReady(t)

	addr = proxies["nginx"].startForNode(t, n, func(config string) string {
		return "proxy_cache_path " + s.dir + "/cache keys_zone=all:1m; proxy_cache all; proxy_cache_valid any 1h;\n" + config
	})
	s.env["CARTWHEEL_ENDPOINT"] = "http://" + addr
	return s, n, addr
}

func runCacheRound(t *testing.T, s *deployment, round int) {
	s.env["ROUND"] = fmt.Sprint(round)
	for tool, script := range cacheRounds {
		want := fmt.Sprint(round, round+1, round, round)
		if tool == "command" {
			want = fmt.Sprint(round, round+1)
		}

		out, err := s.runShell(script)
		if _, isMissing := e2e.FirstMissingLine(out, []string{want}); err != nil || isMissing {
			t.Errorf("%s prints %q with the error %v, want %q", tool, out, err, want)
		}
	}
}

func runGoCacheRound(t *testing.T, s *deployment, round int) {
	c, err := client.New(client.Config{Endpoints: []string{s.env["CARTWHEEL_ENDPOINT"]}, Token: s.env["CARTWHEEL_TOKEN"], Timeout: e2e.ShortTimeout})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, text := t.Context(), fmt.Sprint(round)
	key := client.Key{Bucket: "go", Key: "k"}
	counterKey := client.Key{Type: "counters", Bucket: "go", Key: "k"}

	var replace client.PutOptions // A stale context would leave siblings.
	if old, err := c.Head(ctx, key, client.GetOptions{}); err == nil {
		replace.Context = old.Context
	} else if !errors.Is(err, client.ErrNotFound) {
		t.Fatal(err)
	}
	_, putErr := c.Put(ctx, key, client.Value{Body: []byte(text)}, replace)
	_, createErr := c.Put(ctx, client.Key{Bucket: "go", Key: text}, client.Value{Body: []byte(text)}, client.PutOptions{})
	_, incrementErr := c.Increment(ctx, counterKey, 1, client.ApplyOptions{})

	object, getErr := c.Get(ctx, key, client.GetOptions{})
	keys, countErr := c.Count(ctx, client.Bucket{Name: "go"}, client.ListOptions{})
	counter, counterErr := c.GetTyped(ctx, counterKey, client.TypedGetOptions{})
	if err := errors.Join(putErr, createErr, incrementErr, getErr, countErr, counterErr); err != nil {
		t.Fatal(err)
	}

	isCurrent := len(object.Values) == 1 && string(object.Values[0].Body) == text
	if !isCurrent || keys != int64(round+1) || string(counter.JSON) != text {
		t.Errorf("in round %d, Go reads %+v, %d keys and the counter %s", round, object.Values, keys, counter.JSON)
	}
}

func TestSessionBehindCachingProxy(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "nginx")
	_, _, addr := startCachedNode(t, "off")

	const session = "X-Cartwheel-Session"
	sendRequest(t, "PUT", addr, "/v1/buckets/b/keys/existing", "old")
	for _, path := range []string{"/buckets/b/keys/existing", "/buckets/b/keys/missing"} {
		sendRequest(t, "GET", addr, path, "")
		written := sendRequest(t, "PUT", addr, "/v1"+path, "new", session, "new")

		if got := sendRequest(t, "GET", addr, path, "", session, written.header.Get(session)); got.body != "new" {
			t.Errorf("the session misses its own write to %s: %d %s", path, got.status, got.body)
		}
	}
}
