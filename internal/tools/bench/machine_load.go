package bench

import (
	"fmt"
	"os"

	"cartwheel/internal/tools/bench/result"
)

const (
	// ticksPerSecond is the unit of the times in /proc/stat.
	ticksPerSecond = 100
	// minMachineSeconds is the least CPU time from which shares are computed, because the kernel counts only whole ticks.
	minMachineSeconds = 1
)

// machineTimes holds the seconds that all cores of this machine have spent since it started. The zero value means unknown.
type machineTimes struct {
	programs float64 // in processes, or in other virtual machines
	idle     float64
	total    float64 // also includes interrupts, which the benchmark's own requests cause
}

func readMachineTimes() machineTimes {
	text, _ := os.ReadFile("/proc/stat") // The file exists only on Linux.
	return parseMachineTimes(string(text))
}

// parseMachineTimes parses the first line of /proc/stat. It returns the zero value for any other text.
func parseMachineTimes(text string) machineTimes {
	var user, nice, system, idle, ioWait, irq, softIRQ, stolen float64
	if _, err := fmt.Sscanf(text, "cpu %f %f %f %f %f %f %f %f", &user, &nice, &system, &idle, &ioWait, &irq, &softIRQ, &stolen); err != nil {
		return machineTimes{}
	}

	var t machineTimes
	t.programs = (user + nice + system + stolen) / ticksPerSecond
	t.idle = (idle + ioWait) / ticksPerSecond
	t.total = t.programs + t.idle + (irq+softIRQ)/ticksPerSecond
	return t
}

// machineLoadBetween returns how this machine's CPU time was used between two samples, or nil if that is unknown. An
// address does not show whether a node runs on this machine, for example in a container. The CPU time of every node is
// therefore subtracted, so that the benchmark never mistakes its own work for competing load.
func machineLoadBetween(from, to usageSample) *result.MachineLoad {
	total := to.machine.total - from.machine.total
	if from.machine.total == 0 || total < minMachineSeconds {
		return nil
	}

	own := (to.generatorCPU - from.generatorCPU).Seconds()
	for i := range from.nodes {
		if !isSameProcess(from.nodes[i], to.nodes[i]) {
			return nil
		}
		own += cpuSecondsBetween(from.nodes[i], to.nodes[i])
	}

	others := to.machine.programs - from.machine.programs - own
	idle := to.machine.idle - from.machine.idle
	return &result.MachineLoad{Others: max(others, 0) / total, Idle: max(idle, 0) / total}
}
