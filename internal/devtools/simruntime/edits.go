package main

import (
	"fmt"
	"io/fs"
	"strings"
)

// edit replaces a text in a file of Go's standard library.
type edit struct {
	file        string // relative to GOROOT/src, with slashes
	anchor      string // must occur exactly once, unless mayRepeat is set
	replacement string
	mayRepeat   bool
}

func replace(file, anchor, replacement string) edit {
	return edit{file: file, anchor: anchor, replacement: replacement}
}

func insertBefore(file, anchor, line string) edit { return replace(file, anchor, line+"\n"+anchor) }

func insertAfter(file, anchor, line string) edit { return replace(file, anchor, anchor+"\n"+line) }

// replaceHasher makes a file of the map implementation hash its keys with simHash.
func replaceHasher(name string) edit {
	return edit{file: mapsDir + name, anchor: " typ.Hasher(", replacement: " simHash(typ, ", mayRepeat: true}
}

// replaceInlineHash does the same for a file that calls the hash functions directly.
func replaceInlineHash(name string) edit {
	const choice = "if memHashAESImplemented && UseAeshash {"
	return edit{file: mapsDir + name, anchor: choice, replacement: "if simHasAddress(typ.Key) { hash = m.seed } else " + choice, mayRepeat: true}
}

const mapsDir = "internal/runtime/maps/"

// edits removes each cause of differences between two runs. The directory "added" has the
// functions whose names start with "sim".
var edits = []edit{
	// The seed determines math/rand, hash seeds, the choice of a select, and ties between timers.
	insertAfter("runtime/rand.go", "func rand() uint64 {", "if simSuppliesRand() { return simRand() }"),
	insertAfter("runtime/rand.go", "func maps_rand() uint64 {", "if simSuppliesRand() { return simMapRand() }"),
	replace("runtime/select.go", "j := cheaprandn(", "j := randn("),
	replace("runtime/time.go", "t.rand = cheaprand()", "t.rand = rand32()"),

	// A thread may start at any time, so it must not take one of the seeded numbers.
	replace("runtime/rand.go", "mp.cheaprand = uint32(rand())", "mp.cheaprand = uint32(bootstrapRand())"),
	replace("runtime/rand.go", "mp.cheaprand64 = rand()", "mp.cheaprand64 = bootstrapRand()"),

	// The hash functions have the same keys in every process.
	replace(mapsDir+"runtime_alg.go", "uintptr(bootstrapRand())", "uintptr(simHashKey(i))"),
	replace(mapsDir+"runtime_alg.go", "key[i] = bootstrapRand()", "key[i] = simHashKey(i)"),

	// The bubble has its own run queue, whose order no other goroutine can affect.
	insertAfter("runtime/proc.go", "func runqput(pp *p, gp *g, next bool) {",
		"if simControls(gp) { simReady(gp, next); return }"),
	insertBefore("runtime/proc.go", "if preempted && sched.gcwaiting.Load() {",
		"if simControls(gp) { simYield(gp, preempted); schedule() }"),
	insertBefore("runtime/proc.go", "// Poll network.\n",
		"if gp := sim.queue.pop(); gp != nil { return gp, false, false }"),

	// A goroutine keeps the processor during a long computation or a slow system call. It must
	// therefore not wait in a system call for another goroutine. The writer of a CPU profile does
	// that, so a profile must start before the bubble.
	insertAfter("runtime/proc.go", "func retake(now int64) uint32 {", "if sim.isSeeded { return 0 }"),
	insertAfter("runtime/proc.go", "func entersyscallblock() {",
		"if simControls(getg()) { fp := getcallerfp(); reentersyscall(sys.GetCallerPC(), sys.GetCallerSP(), fp); return }"),

	// The kernel can evict a page at any time, so the store must not learn which pages are in memory.
	// mincore fails even before SimSeed, so storagetest.CrashCopy does not work with the overlay.
	insertAfter("syscall/syscall_linux.go", "func Syscall(trap, a1, a2, a3 uintptr) (r1, r2 uintptr, err Errno) {",
		"if trap == SYS_MINCORE { return 0, 0, ENOSYS }"),

	// A mutex measures in virtual time whether a waiter is starving.
	insertAfter("runtime/sema.go", "func internal_sync_nanotime() int64 {",
		"if gp := getg(); simControls(gp) { return gp.bubble.now }"),

	// Garbage is collected only while the bubble is idle, and a collection empties no sync.Pool.
	insertAfter("runtime/synctest.go", "waitReasonSynctestRun, traceBlockSynctest, 0)", "simCollect(gp)"),
	replace("sync/pool.go", "allPools = append(allPools, p)", ""),

	// A select starts its timers in the order of their channels, which Go sorts by address.
	insertBefore("runtime/chan.go", "// lock protects all fields in hchan", "simKey uintptr"),
	insertAfter("runtime/chan.go", "c.bubble = b", "c.simKey = simChannelKey()"),
	insertAfter("runtime/select.go", "sortkey() uintptr {", "if c.simKey != 0 { return c.simKey }"),

	// The order of a map does not depend on addresses. Such a map must fit into one table, which
	// gets the largest capacity that Go's arithmetic allows.
	replaceHasher("map.go"),
	replaceHasher("table.go"),
	replaceHasher("runtime.go"),
	replaceInlineHash("runtime_fast32.go"),
	replaceInlineHash("runtime_fast64.go"),
	replace(mapsDir+"table.go", "maxTableCapacity = 1024", "maxTableCapacity = 8192"),
	insertBefore(mapsDir+"table.go", "t.split(typ, m)", "simCheckSplit(typ)"),

	// The client writes its host and process id into each lock. No process has this id, so the
	// nodes also find no start time or memory usage to send to each other.
	replace("os/exec.go", "return syscall.Getpid()", "return 1 << 30"),
	replace("os/sys.go", "return hostname()", `return "simulation", nil`),
}

// applyEdits returns the new content of each file that the edits change, by name.
func applyEdits(source fs.FS, list []edit) (map[string]string, error) {
	files := map[string]string{}
	for _, e := range list {
		text, isLoaded := files[e.file]
		if !isLoaded {
			data, err := fs.ReadFile(source, e.file)
			if err != nil {
				return nil, err
			}
			text = string(data)
		}

		count := strings.Count(text, e.anchor)
		isAmbiguous := count > 1 && !e.mayRepeat
		if count == 0 || isAmbiguous {
			return nil, fmt.Errorf("the anchor %q occurs %d times in %s", e.anchor, count, e.file)
		}
		files[e.file] = strings.ReplaceAll(text, e.anchor, e.replacement)
	}
	return files, nil
}
