package staged

import "cartwheel/internal/testkit/nodetest"

// Case is a write that its client sends once, after which the key gets more writes than it remembers.
type Case struct {
	Before, Write Call
	Shown         string // the key's value after the write
	Later         func(c *Cluster, at *nodetest.Node)
	Want          string
}

// Cases returns a case for each kind of write, by name.
func Cases() map[string]Case {
	overwrite := func(path string) func(*Cluster, *nodetest.Node) {
		return func(c *Cluster, at *nodetest.Node) { c.Overwrite(at, path, "", 20, 1) }
	}
	overwriteAndDelete := func(c *Cluster, at *nodetest.Node) {
		c.Overwrite(at, PlainKey, "", 20, 1)
		Call{"DELETE", PlainKey, ""}.WantSuccess(at)
	}
	addTea := Call{"POST", SetKey, `{"add":"tea"}`}
	addAgain := func(_ *Cluster, at *nodetest.Node) { SendBurst(at, addTea) }
	addAndRemove := func(_ *Cluster, at *nodetest.Node) {
		SendBurst(at, addTea)
		Call{"POST", SetKey, `{"remove":"milk"}`}.WantSuccess(at)
	}
	addOne := Call{"POST", CounterKey, "1"}
	count := func(_ *Cluster, at *nodetest.Node) { SendBurst(at, addOne) }

	return map[string]Case{
		"put":                    {Call{"PUT", PlainKey, "0"}, Call{"PUT", PlainKey, "1"}, "1", overwrite(PlainKey), "3"},
		"put before a delete":    {Call{"PUT", PlainKey, "0"}, Call{"PUT", PlainKey, "1"}, "1", overwriteAndDelete, ""},
		"last-write-wins put":    {Call{"PUT", LWWKey, "0"}, Call{"PUT", LWWKey, "1"}, "1", overwrite(LWWKey), "3"},
		"last-write-wins delete": {Call{"PUT", LWWKey, "0"}, Call{"DELETE", LWWKey, ""}, "", overwrite(LWWKey), "3"},
		"increment":              {addOne, Call{"POST", CounterKey, "1000"}, "1001", count, "1301"},
		"addition to a set":      {addTea, Call{"POST", SetKey, `{"add":"milk"}`}, `["milk","tea"]`, addAndRemove, `["tea"]`},
		"removal from a set":     {addTea, Call{"POST", SetKey, `{"remove":"tea"}`}, `[]`, addAgain, `["tea"]`},
	}
}
