package node_test

import (
	"bufio"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/base/sender"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"cartwheel/internal/testkit/nodetest"
)

// impatientClient sends each request to a paused node, and gives up. It closes only its sending side, so that the test
// can still see the response.
type impatientClient struct {
	node     *nodetest.Node
	patience time.Duration
	isHidden bool   // a proxy does not pass the close on
	thenDo   func() // if not nil, runs after the close and before the node resumes
}

func (c impatientClient) RoundTrip(r *http.Request) (*http.Response, error) {
	env := c.node.Env
	conn, err := env.Net.Host("impatient").Dial(r.Context(), r.URL.Host)
	nodetest.Must(env.T, err)
	env.T.Cleanup(func() { conn.Close() })

	env.Net.Pause(c.node.Host())
	nodetest.Must(env.T, r.Write(conn))
	time.Sleep(c.patience)
	if !c.isHidden {
		nodetest.Must(env.T, conn.(interface{ CloseWrite() error }).CloseWrite())
	}
	time.Sleep(10 * time.Millisecond) // The close crosses the network.
	if c.thenDo != nil {
		c.thenDo()
		time.Sleep(10 * time.Millisecond) // In virtual time, the late attempt would otherwise get the same timestamp.
	}
	env.Net.Resume(c.node.Host())

	return http.ReadResponse(bufio.NewReader(conn), r)
}

// asNode returns a handle of the node whose requests go through c.
func (c impatientClient) asNode() *nodetest.Node {
	return &nodetest.Node{Node: c.node.Node, Env: &nodetest.Env{T: c.node.Env.T, HTTP: &http.Client{Transport: c}}}
}

// The routes come from openapi.yaml, so a new route is covered without a change here.
func TestEveryRouteRefusesAnAbandonedChange(t *testing.T) {
	for _, prefix := range []string{"", web.V1Prefix} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			m := env.StartCluster(1)[0]
			storeNeedles(m, needleTypes...)
			spec := newSpecChecker(t, m.Want(http.StatusOK, "GET", prefix+"/openapi.yaml", "").Body)
			impatient := impatientClient{node: m, patience: time.Second}.asNode()

			changes := 0
			for _, r := range needleRequests(spec) {
				isPlainValueInSet := r.bucketType == "sets" && strings.Contains(r.template, "/keys") && r.method != "DELETE"
				if r.phase() == readPhase || isPlainValueInSet {
					continue
				}
				changes++

				path, got := r.sendTo(impatient)
				wantStatus := http.StatusServiceUnavailable
				if strings.HasSuffix(path, "/batch") { // That batch has only read, and each line has its own status.
					wantStatus = http.StatusOK
					got = impatient.Want(wantStatus, "POST", path, `{"op":"delete","key":"needle"}`, nodetest.AsBatch...)
				}
				spec.check(r.method, path, got)
				if got.Status != wantStatus || !strings.Contains(got.Body, sender.ErrLeft.Error()) {
					t.Errorf("%s %s was not refused as abandoned: %d %.300s", r.method, path, got.Status, got.Body)
				}
			}
			if changes == 0 {
				t.Error("the specification has no route that changes anything")
			}
		})
	}
}

type goneSender struct{}

func (goneSender) HasLeft() bool { return true }

// A client can leave after the router's check, while its change waits for the disk or for other members.
func TestSettingsCheckTheirSenderAgain(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		m.SetProps(http.StatusNoContent, "b", `{"ttl":86400}`)
		ctx := sender.NewContext(t.Context(), goneSender{})

		if err := m.PropSync.Apply(ctx, props.ResetChange("default", "b")); !errors.Is(err, sender.ErrLeft) {
			t.Errorf("an abandoned reset of the properties returns %v", err)
		}
		nodetest.WantContains(t, m.Want(http.StatusOK, "GET", "/v1/buckets/b/props", ""), `"ttl":86400`)

		err := m.Reconfigurer.Load().UpdateThrottle(ctx, func(*membership.Throttle) { t.Error("the throttle was changed") })
		if !errors.Is(err, sender.ErrLeft) {
			t.Errorf("an abandoned change of the throttle returns %v", err)
		}
	})
}

var withRequestID = []string{"X-Cartwheel-Request-Id", strings.Repeat("a", 32)}

// expectAfterLateAttempt abandons a PUT of "old" at a paused node, repeats it at another node, and writes "last" there.
func expectAfterLateAttempt(t *testing.T, want string, c impatientClient, headers ...string) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const path = "/v1/buckets/b/keys/k"
		nodes := env.StartCluster(3)
		env.AwaitInSync(nodes)
		nodes[0].Want(http.StatusNoContent, "PUT", path+"?w=all", "first")

		c.node = nodes[0]
		c.thenDo = func() {
			nodes[1].Want(http.StatusNoContent, "PUT", path, "old", headers...)
			nodes[1].Want(http.StatusNoContent, "PUT", path, "last")
		}
		_, err := c.asNode().Request("PUT", path, "old", headers...)
		nodetest.Must(t, err)

		if got := nodes[2].Want(http.StatusOK, "GET", path+"?r=all", "").Body; got != want {
			t.Errorf("the key has %q, want %q", got, want)
		}
	})
}

// A close within 250 ms looks like a half-close, and the pause is too short to count as an interruption.
func TestShortTimeoutNeedsARequestID(t *testing.T) {
	short := impatientClient{patience: 240 * time.Millisecond}
	longer := impatientClient{patience: 260 * time.Millisecond}
	t.Run("without an id", func(t *testing.T) { expectAfterLateAttempt(t, "old", short) })
	t.Run("with an id", func(t *testing.T) { expectAfterLateAttempt(t, "last", short, withRequestID...) })
	t.Run("with a longer timeout", func(t *testing.T) { expectAfterLateAttempt(t, "last", longer) })
}

// Apache httpd, for example, keeps its connection to the node open after its client has given up.
func TestHiddenCloseNeedsARequestID(t *testing.T) {
	hidden := impatientClient{patience: time.Second, isHidden: true}
	t.Run("without an id", func(t *testing.T) { expectAfterLateAttempt(t, "old", hidden) })
	t.Run("with an id", func(t *testing.T) { expectAfterLateAttempt(t, "last", hidden, withRequestID...) })
}

// Only keys remember request ids, but a node that has been cut off changes no properties.
func TestCutOffNodeRefusesALateChangeOfProperties(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const path = "/v1/buckets/b/props"
		nodes := env.StartCluster(3)

		hidden := impatientClient{node: nodes[0], patience: time.Second, isHidden: true, thenDo: func() {
			nodes[1].Want(http.StatusNoContent, "PUT", path, `{"ttl":2}`, withRequestID...)
			nodes[1].Want(http.StatusNoContent, "PUT", path, `{"ttl":86400}`)
		}}
		hidden.asNode().Want(http.StatusServiceUnavailable, "PUT", path, `{"ttl":2}`, withRequestID...)

		env.AwaitMetadata(nodes)
		nodetest.WantContains(t, nodes[1].Want(http.StatusOK, "GET", path, ""), `"ttl":86400`)
	})
}
