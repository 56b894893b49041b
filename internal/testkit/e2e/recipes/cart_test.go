package recipes

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

const (
	cartScript = `"$EXAMPLES"/cart/cart.sh `
	cartBucket = "$CARTWHEEL_ENDPOINT/v1/buckets/carts"
	oldCart    = `["milk"]`
	fillCart   = "curl -fsS -X PUT " + cartBucket + "/keys/dora --json '" + oldCart + "'\n"
)

func TestCartSurvivesAnyFailedRequest(t *testing.T) {
	t.Parallel()
	node := startCluster(t)

	for _, c := range []struct{ arguments, wantOutput, wantCart string }{
		{"add dora tea", "", `["milk","tea"]`},
		{"show dora", oldCart, oldCart},
		{"delete dora", "", "[]"},
	} {
		run := func(t *testing.T, index int, f fault) []request {
			g := startGateway(t, node)
			mustPaste(t, g.url, fillCart)
			g.reset(index, f)
			result := paste(t, g.url, t.TempDir(), cartScript+c.arguments)
			requests := g.recorded()
			cart := mustPaste(t, g.url, cartScript+"show dora")

			mustSucceed := f.status == 0 || f.status >= 500 // The script retries these failures.
			hasSucceeded := result.exitCode == 0 && result.stdout == c.wantOutput && cart == c.wantCart
			hasFailedSafely := result.exitCode == 1 && result.stderr != "" && cart == oldCart
			if !hasSucceeded && (mustSucceed || !hasFailedSafely) {
				t.Errorf("the cart is %s after %+v", cart, result)
			}
			return requests
		}

		t.Run(c.arguments, func(t *testing.T) {
			normalRequests := run(t, noRequest, fault{})
			forEachFault(t, normalRequests, func(t *testing.T, index int, f fault) { run(t, index, f) })
		})
	}
}

func TestCartReadsOneReplicaOnlyIfNoItemCanBeLost(t *testing.T) {
	t.Parallel()
	node := startCluster(t)
	overloaded := fault{name: "overload", status: 503, body: `{"status":503,"code":"overloaded"}`}
	oneNodeLeft := missedQuorumWith("replicas=1 primaries=1 fallbacks=0 durable=0 n=3")
	const siblings = `{"allow_mult":true}`

	for _, c := range []struct {
		arguments, props string
		fault            fault
		want             bool
	}{
		{"add dora tea", siblings, missedQuorum, true},
		{"add dora tea", siblings, overloaded, false},
		{"add dora tea", siblings, oneNodeLeft, false},
		{"add dora tea", `{"w":1}`, oneNodeLeft, true},
		{"show dora", siblings, missedQuorum, false},
		{"delete dora", siblings, missedQuorum, false},
		{"add dora tea", `{"allow_mult":false}`, missedQuorum, false},
		{"add dora tea", `{"last_write_wins":true}`, missedQuorum, false},
		{"add dora tea", `{"resolve":"lww"}`, missedQuorum, false},
		{"add dora tea", `{"r":3}`, missedQuorum, false},
	} {
		g := startGateway(t, node)
		mustPaste(t, g.url, fmt.Sprintf("curl -fsS -X PUT %s/props --json '%s'", cartBucket, c.props))
		g.reset(0, c.fault)
		mustPaste(t, g.url, cartScript+c.arguments)

		got := slices.ContainsFunc(g.recorded(), func(r request) bool { return strings.HasSuffix(r.target, "&r=1") })
		if got != c.want {
			t.Errorf("%q with %s reads one replica after the fault %s: %t, want %t", c.arguments, c.props, c.fault.name, got, c.want)
		}
	}
}

func TestCartInASecureCluster(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash", "curl", "jq")
	d := lab.StartDev(t, "--secure", "--nodes", "1", "--partitions", "16", "--data", t.TempDir()+"/with space")
	e2e.Eventually(t, e2e.ShortTimeout, "the cluster is ready", func() error { return d.Stdout.CheckContains("ready:") })

	files := regexp.MustCompile(`ca=(.+) admin=(.+)`).FindStringSubmatch(d.Stdout.String())
	if files == nil {
		t.Fatal("dev has not named its CA and its token")
	}
	endpoint := "https://" + d.HTTPAddr(0)
	withCA := fmt.Sprintf("CARTWHEEL_CA='%s' ", files[1])
	withTokenFile := fmt.Sprintf("CARTWHEEL_TOKEN_FILE='%s' ", files[2])
	withToken := fmt.Sprintf("CARTWHEEL_TOKEN=$(cat '%s') ", files[2])

	mustPaste(t, endpoint, withCA+withTokenFile+cartScript+"add dora milk")
	if cart := mustPaste(t, endpoint, withCA+withToken+cartScript+"show dora"); cart != oldCart {
		t.Errorf("the cart is %s, want %s", cart, oldCart)
	}

	for variables, want := range map[string]string{withCA: "returned 401", withTokenFile: "certificate"} {
		result := paste(t, endpoint, t.TempDir(), variables+cartScript+"show dora")
		if result.exitCode != 1 || !strings.Contains(result.stderr, want) {
			t.Errorf("with only %s, the script does not fail with %q: %+v", variables, want, result)
		}
	}
}
