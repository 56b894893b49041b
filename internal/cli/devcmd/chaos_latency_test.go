package devcmd_test

import (
	"net/http"
	"strings"
	"testing"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
)

func TestChaosLatencyCommands(t *testing.T) {
	last := startFakeController(t, http.StatusOK, `{"nodes":[],"cuts":[]}`)
	for command, want := range map[string]string{
		"delay n1 n2 20ms":           `delay {"from":"n1","to":"n2","delay":"20ms"}`,
		"delay n1 n2 0":              `delay {"from":"n1","to":"n2","delay":"0"}`,
		"slow n3 100ms --jitter 5ms": `slow {"node":"n3","delay":"100ms","jitter":"5ms"}`,
		"latency none":               `latency {"latency":"none"}`,
		"latency 20ms,60ms,70ms":     `latency {"latency":"20ms,60ms,70ms"}`,
		"heal --keep-delays":         `heal {"keep_delays":true}`,
	} {
		clitest.Run(t, "", strings.Fields("chaos "+command)...).Expect(t, command, exit.OK, "")
		if *last != "POST /chaos/"+want {
			t.Errorf("%s sent %s, want %s", command, *last, want)
		}
	}
}

func TestLatencyUsageErrors(t *testing.T) {
	last := startFakeController(t, http.StatusOK, `{}`)
	for command, want := range map[string]string{
		"chaos delay n1 n2 -5ms":           `the delay "-5ms" is negative`,
		"chaos slow n1 -.5s":               `the delay "-.5s" is negative`,
		"chaos slow n1 -- -5ms":            `the delay "-5ms" is negative`,
		"chaos slow n1 20":                 `the delay "20" has no unit`,
		"chaos slow n1 5ms --jitter -1ms":  `the jitter "-1ms" is negative`,
		"chaos slow n1 5ms --jiter 1ms":    "did you mean --jitter?",
		"chaos delay n1 20ms":              "missing arguments",
		"chaos latency moon":               "use lan, zones, regions or none",
		"dev --latency 20ms,60ms":          "has 2 round-trip times",
		"dev --zones 2 --latency 1s,2s,3s": "the cluster has 2 zones",
		"chaos latency 20ms,,70ms":         "the round-trip time is missing",
		"chaos latency 20ms,60,70ms":       `"60" has no unit`,
		"dev --zones 2 --latency 60":       `the round-trip time "60" has no unit`,
		"dev --zones 2 --latency -1s":      "is negative",
		"dev --zones 0":                    "use 2 or 3 zones",
		"dev --zones 4":                    "use 2 or 3 zones",
		"dev --zones 3 --nodes 2":          "at least one node in each zone",
		"dev --latency moon":               `--latency: unknown latency preset "moon"`,
	} {
		clitest.Run(t, "", strings.Fields(command)...).Expect(t, command, exit.Usage, "", want)
	}
	if *last != "" {
		t.Errorf("an invalid command was sent: %s", *last)
	}
}

func TestChaosStatusShowsDelays(t *testing.T) {
	startFakeController(t, http.StatusOK, `{"nodes":[{"name":"n1","state":"running","pid":1,"http":"h:1","peer":"h:2"}],"cuts":[],"latency":"lan",
		"delays":[{"from":"n1","to":"n2","round_trip_ms":20}],"slow":[{"node":"n3","round_trip_ms":100,"jitter_ms":2.5}],
		"links":[{"from":"n1","to":"n2","round_trip_ms":20.3},{"from":"n1","to":"n3","round_trip_ms":100.3,"jitter_ms":2.5}]}`)
	clitest.Run(t, "", "chaos", "status").Expect(t, "status", exit.OK, `NAME  STATE    PID  HTTP  PEER
n1    running  1    h:1   h:2

latency preset: lan
delay: 20 ms added between n1 and n2
slow: 100 ms (jitter 2.5 ms) added to every link of n3

LINK   ROUND TRIP
n1-n2  20.3 ms
n1-n3  100.3 ms (jitter 2.5 ms)
`)
}
