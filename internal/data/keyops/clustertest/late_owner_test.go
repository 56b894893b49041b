package clustertest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
)

// lateOwnerCase is a write that reads its key first, and must act on a write that its node has missed.
type lateOwnerCase struct {
	first, missed, write call
	want                 string
}

func lateOwnerCases() map[string]lateOwnerCase {
	put := func(value string) call { return call{"PUT", plainKey, value} }
	update := func(operation string) call { return call{"POST", setKey, operation} }
	addTea := update(`{"add_all":["milk","tea"]}`)

	return map[string]lateOwnerCase{
		"put":             {put("1"), put("2"), put("3"), "3"},
		"delete":          {put("1"), put("2"), call{"DELETE", plainKey, ""}, ""},
		"removal":         {addTea, addTea, update(`{"remove":"tea"}`), `["milk"]`},
		"delete of a set": {addTea, addTea, call{"DELETE", objectPath(setKey), ""}, ""},
	}
}

func (c call) withQuery(query string) call {
	c.path += "?" + query
	return c
}

// delayThirdOwner delays the messages from the third owner to the first.
func (c *stagedCluster) delayThirdOwner(delay time.Duration) {
	c.Net.SetLink(c.owners[2].Host(), c.owners[0].Host(), memnet.Link{Delay: delay})
}

func TestWriteActsOnALateOwnersValueOrFails(t *testing.T) {
	longtest.Heavy(t)
	const ampleTimeout = 10_000

	for name, test := range lateOwnerCases() {
		for _, timeout := range longtest.SampleOf([]int{300, ampleTimeout}, 700) {
			runOnFiveNodes(t, fmt.Sprint(name, " within ", timeout), func(t *testing.T, c *stagedCluster) {
				stale := c.owners[0]
				write := test.write.withQuery(fmt.Sprint("timeout=", timeout))
				readAll := test.first.path + "?r=all&pr=all"
				test.first.withQuery("w=all").wantSuccess(stale)

				c.separate(c.owners[:1], c.owners[1])
				c.delayThirdOwner(400 * time.Millisecond)
				test.missed.withQuery("sloppy_quorum=false").wantSuccess(c.owners[1])

				resp, err := stale.Request(write.method, "/v1"+write.path, write.body, nodetest.AsJSON...)
				nodetest.Must(t, err)
				hasTimedOut := resp.Status == 503 && strings.Contains(resp.Body, `"timeout"`) && timeout != ampleTimeout
				if !hasTimedOut && (resp.Status != 204 || resp.Header.Get("X-Cartwheel-Warning") != "") {
					t.Errorf("the write has returned %v", resp)
				}

				c.delayThirdOwner(0)
				c.Net.HealAll()
				c.AwaitUp(c.nodes...)
				c.AwaitInSync(c.nodes)

				if got, _ := c.read(stale, readAll); hasTimedOut && got != test.want {
					write.wantWarning(stale, "")
				}
				c.wantValues(stale, readAll, test.want)
			})
		}
	}
}

// The removal must not say that the element does not exist, because the late owner has it.
func TestRemovalDoesNotMissTheElementOfALateOwner(t *testing.T) {
	longtest.Heavy(t)

	for name, receiver := range map[string]int{"at an owner": 0, "forwarded": 4} {
		runOnFiveNodes(t, name, func(t *testing.T, c *stagedCluster) {
			call{"POST", setKey + "?w=all", `{"add":"milk"}`}.wantSuccess(c.owners[0])

			c.separate(c.owners[1:2], c.owners[0], c.other, c.forwarder)
			c.delayThirdOwner(2 * time.Second)
			call{"POST", setKey + "?sloppy_quorum=false", `{"add":"tea"}`}.wantSuccess(c.owners[1])

			resp, err := c.nodes[receiver].Request("POST", "/v1"+setKey+"?timeout=700", `{"remove":"tea"}`, nodetest.AsJSON...)
			nodetest.Must(t, err)
			if resp.Status != 503 && resp.Status != 204 { // The owner that has the element may have taken over.
				t.Errorf("the removal has returned %v", resp)
			}
		})
	}
}
