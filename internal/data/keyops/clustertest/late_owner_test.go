package clustertest

import (
	"fmt"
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

// The receipt of a write says nothing about the read before it. If a short timeout ends that read's
// wait for a late owner, only a warning can tell the client that a value may have survived.
func TestWriteActsOnALateOwnersValueOrWarns(t *testing.T) {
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

				resp := stale.Want(204, write.method, "/v1"+write.path, write.body, "Content-Type", "application/json")
				hasWarned := resp.Header.Get("X-Cartwheel-Warning") != ""
				if hasWarned && timeout == ampleTimeout {
					t.Errorf("the write had time for the late owner, but warns: %v", resp)
				}

				c.delayThirdOwner(0)
				c.Net.HealAll()
				c.AwaitUp(c.nodes...)
				c.AwaitInSync(c.nodes)

				got, _ := c.read(stale, readAll)
				if got == test.want {
					return
				}
				if !hasWarned {
					t.Errorf("the write has left %q without a warning, want %q", got, test.want)
				}

				// The warnings end with their cause.
				write.wantWarning(stale, "")
				c.wantValues(stale, readAll, test.want)
			})
		}
	}
}

// The refusal says that the element does not exist, although the late owner has it.
func TestRefusedRemovalWarnsOfALateOwner(t *testing.T) {
	longtest.Heavy(t)

	for name, receiver := range map[string]int{"at an owner": 0, "forwarded": 4} {
		runOnFiveNodes(t, name, func(t *testing.T, c *stagedCluster) {
			call{"POST", setKey + "?w=all", `{"add":"milk"}`}.wantSuccess(c.owners[0])

			c.separate(c.owners[1:2], c.owners[0], c.other, c.forwarder)
			c.delayThirdOwner(2 * time.Second)
			call{"POST", setKey + "?sloppy_quorum=false", `{"add":"tea"}`}.wantSuccess(c.owners[1])

			resp := c.nodes[receiver].Want(412, "POST", "/v1"+setKey+"?timeout=700", `{"remove":"tea"}`, nodetest.AsJSON...)
			nodetest.WantContains(t, resp, "another owner may have it")
		})
	}
}
