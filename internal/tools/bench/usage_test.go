package bench

import (
	"testing"
	"time"

	"cartwheel/internal/tools/bench/result"
)

func TestUsageHasTheAddedCPUTimeAndTheFinalMemory(t *testing.T) {
	from := usageSample{
		nodes:        []map[string]float64{{metricCPU: 1, metricRSS: 100}, {metricCPU: 2, metricRSS: 200}},
		generatorCPU: 3 * time.Second,
	}
	to := usageSample{
		nodes:        []map[string]float64{{metricCPU: 10, metricRSS: 300}, {metricCPU: 20, metricRSS: 400}},
		generatorCPU: 30 * time.Second,
	}

	meter := usageMeter{nodes: make([]node, 2)}
	nodes, generator := meter.usageBetween(from, to)
	checkFigures(t, "nodes", nodes, []result.Usage{{CPUSeconds: 9, RSSBytes: 300}, {CPUSeconds: 18, RSSBytes: 400}})
	checkFigures(t, "generator", generator.CPUSeconds, 27.0)
}

func TestEachColumnOfTheMachineTimesCountsOnce(t *testing.T) {
	got := parseMachineTimes("cpu  100 200 400 800 1600 3200 6400 12800 0 0")
	if want := (machineTimes{programs: 1 + 2 + 4 + 128, idle: 8 + 16, total: 255}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
