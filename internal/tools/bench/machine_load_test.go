package bench

import (
	"reflect"
	"testing"
	"time"

	"cartwheel/internal/tools/bench/result"
)

func TestMachineLoadExcludesOwnWork(t *testing.T) {
	node := func(cpu, start float64) map[string]float64 {
		return map[string]float64{metricCPU: cpu, metricStart: start}
	}
	from := usageSample{nodes: []map[string]float64{node(1, 5)}, machine: parseMachineTimes("cpu  100 0 0 100 0 0 0 0 0 0\ncpu0 1")}
	const saturated = "cpu  700 0 300 100 0 0 100 0 0 0" // 10 s later, of which 1 s went to interrupts

	for name, tc := range map[string]struct {
		stat string
		node map[string]float64
		want *result.MachineLoad
	}{
		"saturated by the benchmark":  {saturated, node(9, 5), &result.MachineLoad{}},
		"saturated by other programs": {saturated, node(2, 5), &result.MachineLoad{Others: 0.7}},
		"a node on another machine":   {saturated, node(90, 5), &result.MachineLoad{}},
		"idle and stolen time":        {"cpu  300 0 0 500 100 0 0 300 0 0", node(2, 5), &result.MachineLoad{Others: 0.3, Idle: 0.5}},
		"a restarted node":            {saturated, node(2, 6), nil},
		"a node without metrics":      {saturated, nil, nil},
		"too short":                   {"cpu  110 0 0 100 0 0 0 0 0 0", node(1, 5), nil},
		"no /proc":                    {"", node(2, 5), nil},
	} {
		to := usageSample{nodes: []map[string]float64{tc.node}, generatorCPU: time.Second, machine: parseMachineTimes(tc.stat)}
		if got := machineLoadBetween(from, to); !reflect.DeepEqual(got, tc.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, tc.want)
		}
	}
}
