package clustertest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
)

// lateOwnerCase is a write that reads its key first, and must act on a write that its node has missed.
type lateOwnerCase struct {
	first, missed, write staged.Call
	want                 string
}

func lateOwnerCases() map[string]lateOwnerCase {
	put := func(value string) staged.Call { return staged.NewCall("PUT", staged.PlainKey, value) }
	update := func(operation string) staged.Call { return staged.NewCall("POST", staged.SetKey, operation) }
	addTea := update(`{"add_all":["milk","tea"]}`)

	return map[string]lateOwnerCase{
		"put":             {put("1"), put("2"), put("3"), "3"},
		"delete":          {put("1"), put("2"), staged.NewCall("DELETE", staged.PlainKey, ""), ""},
		"removal":         {addTea, addTea, update(`{"remove":"tea"}`), `["milk"]`},
		"delete of a set": {addTea, addTea, staged.NewCall("DELETE", staged.ObjectPath(staged.SetKey), ""), ""},
	}
}

// delayThirdOwner delays the messages from the third owner to the first.
func delayThirdOwner(c *staged.Cluster, delay time.Duration) {
	c.Net.SetLink(c.Owners[2].Host(), c.Owners[0].Host(), memnet.Link{Delay: delay})
}

func TestWriteActsOnALateOwnersValueOrFails(t *testing.T) {
	longtest.Heavy(t)
	const ampleTimeout = 10_000

	for name, test := range lateOwnerCases() {
		for _, timeout := range longtest.SampleOf([]int{300, ampleTimeout}, 700) {
			staged.Run(t, fmt.Sprint(name, " within ", timeout), func(t *testing.T, c *staged.Cluster) {
				stale := c.Owners[0]
				write := test.write.WithQuery(fmt.Sprint("timeout=", timeout))
				readAll := test.first.Path + "?r=all&pr=all"
				test.first.WithQuery("w=all").WantSuccess(stale)

				c.Separate(c.Owners[:1], c.Owners[1])
				delayThirdOwner(c, 400*time.Millisecond)
				test.missed.WithQuery("sloppy_quorum=false").WantSuccess(c.Owners[1])

				resp, err := stale.Request(write.Method, "/v1"+write.Path, write.Body, nodetest.AsJSON...)
				nodetest.Must(t, err)
				hasTimedOut := resp.Status == 503 && strings.Contains(resp.Body, `"timeout"`) && timeout != ampleTimeout
				if !hasTimedOut && (resp.Status != 204 || resp.Header.Get("X-Cartwheel-Warning") != "") {
					t.Errorf("the write has returned %v", resp)
				}

				delayThirdOwner(c, 0)
				c.Net.HealAll()
				c.AwaitUp(c.Nodes...)
				c.AwaitInSync(c.Nodes)

				if got, _ := c.Read(stale, readAll); hasTimedOut && got != test.want {
					wantWarning(write, stale, "")
				}
				c.WantValues(stale, readAll, test.want)
			})
		}
	}
}

// The removal must not say that the element does not exist, because the late owner has it.
func TestRemovalDoesNotMissTheElementOfALateOwner(t *testing.T) {
	longtest.Heavy(t)

	for name, receiver := range map[string]int{"at an owner": 0, "forwarded": 4} {
		staged.Run(t, name, func(t *testing.T, c *staged.Cluster) {
			staged.NewCall("POST", staged.SetKey+"?w=all", `{"add":"milk"}`).WantSuccess(c.Owners[0])

			c.Separate(c.Owners[1:2], c.Owners[0], c.Other, c.Forwarder)
			delayThirdOwner(c, 2*time.Second)
			staged.NewCall("POST", staged.SetKey+"?sloppy_quorum=false", `{"add":"tea"}`).WantSuccess(c.Owners[1])

			resp, err := c.Nodes[receiver].Request("POST", "/v1"+staged.SetKey+"?timeout=700", `{"remove":"tea"}`, nodetest.AsJSON...)
			nodetest.Must(t, err)
			if resp.Status != 503 && resp.Status != 204 { // The owner that has the element may have taken over.
				t.Errorf("the removal has returned %v", resp)
			}
		})
	}
}
