package memlimit

import (
	"runtime"
	"runtime/debug"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/humanize"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]int64{
		"512MiB": 512 * mib, "512Mi": 512 * mib, " 512m\r": 512 * mib, "2G": 2 * gib, "1.5 GB": 1.5e9, ".5\u00a0gib": gib / 2,
		"1073741824": gib, "25%": 2 * gib, "12.5 %": gib, "0.1%": MinTotal,
		"": 0, "512": 0, "0": 0, "-1G": 0, "1,5G": 0, "0%": 0, "101%": 0, "2 gigs": 0, "NaN": 0, "99999999999999999999T": 0,
	} {
		if got, err := Parse(text, 8*gib); got != want || (err != nil) != (want == 0) {
			t.Errorf("%q: %d, %v; want %d", text, got, err, want)
		}
	}
	if _, err := Parse("25%", 0); err == nil {
		t.Error("a percentage was accepted although the available memory is unknown")
	}
}

func TestDivide(t *testing.T) {
	if b := Divide(0); b != (Budgets{}) {
		t.Errorf("without an amount: %+v", b)
	}
	for total := int64(SafeTotal); total < 1<<50; total += total / 10 {
		b := Divide(total)
		held := b.Cache + b.Digests + b.Queue + b.Headers + b.Bodies + b.Responses + 8*int64(b.List) + b.Repairs + b.Transfers +
			b.History + b.PeerCalls + b.PeerResponses + int64(b.Connections)*(64<<10)
		if held > b.Heap || b.Heap >= total || min(b.Bodies, b.Responses) <= 17*mib {
			t.Errorf("%s: %s are held by %+v", humanize.Bytes(total), humanize.Bytes(held), b)
		}
		if (b.LargeMemTable > 0) != (total >= largeTotal) || b.Heap+8*b.LargeMemTable >= total {
			t.Errorf("%s: large memtables have %d bytes", humanize.Bytes(total), b.LargeMemTable)
		}
		released := b
		released.MemTable, released.SocketBuffer, released.Queue, released.LargeReads = 0, 0, 32*mib, 8
		released.Connections, released.Batches, released.Bodies, released.Responses = 10_000, 32, 512*mib, 256*mib
		released.List, released.PeerCalls, released.Transfers = 8*mib, 64*mib, 64*mib
		if total >= largeTotal && (b != released || b.Cache < total/10) {
			t.Errorf("%s: %+v", humanize.Bytes(total), b)
		}
	}
}

func TestReadLinux(t *testing.T) {
	const v2 = "46 36 0:42 / /cg rw shared:9 - cgroup2 cgroup2 rw\n"
	const v1 = "40 36 0:36 /docker /m rw - cgroup cgroup rw,memory\n"
	type files = map[string]string
	for _, test := range []struct {
		name, own, mounts string
		files             files
		want              int64
	}{
		{"no cgroups", "", "", files{}, 4096},
		{"v2 without a limit", "0::/a\n", v2, files{"cg/a/memory.max": "max\n"}, 4096},
		{"v2 in a namespace", "0::/\n", v2, files{"cg/memory.max": "1000\n"}, 900},
		{"v2, of a parent", "0::/a/b\n", v2, files{"cg/a/b/memory.max": "2000\n", "cg/a/memory.high": "1000\n"}, 900},
		{"more than the machine", "0::/\n", v2, files{"cg/memory.max": "100000\n"}, 4096},
		{"both v1 and v2", "4:memory:/docker/a\n0::/\n", v2 + v1, files{"m/a/memory.limit_in_bytes": "1000\n"}, 900},
		{"v1 without a limit", "4:memory:/docker\n", v1, files{"m/memory.limit_in_bytes": "9223372036854771712\n"}, 4096},
		{"v1, of a hidden parent", "4:memory:/docker\n", v1, files{"m/memory.stat": "rss 1\nhierarchical_memory_limit 1000\n"}, 900},
		{"the mount of another group", "4:memory:/dockerd\n", v1, files{"m/memory.limit_in_bytes": "1000\n"}, 4096},
	} {
		test.files["proc/meminfo"], test.files["proc/self/cgroup"], test.files["proc/self/mountinfo"] = "MemTotal:  8 kB\n", test.own, test.mounts
		root := fstest.MapFS{}
		for name, text := range test.files {
			root[name] = &fstest.MapFile{Data: []byte(text)}
		}
		if m := ReadLinux(root); m.Default() != test.want {
			t.Errorf("%s: %+v gives %d, want %d", test.name, m, m.Default(), test.want)
		}
	}
}

func TestHeapLimitFollowsOnlySustainedLiveMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limitAfter := func(seconds time.Duration) int64 {
			runtime.GC()
			time.Sleep(seconds * time.Second)
			synctest.Wait()
			return debug.SetMemoryLimit(-1)
		}
		before := limitAfter(0)
		stop := LimitHeap(32 * mib)
		limitAfter(sustainedSeconds)
		held := make([]byte, 40*mib)
		if got := limitAfter(sustainedSeconds - 1); got != 32*mib {
			t.Errorf("a short peak changed the limit to %d", got)
		}
		if got := limitAfter(1); got < 50*mib {
			t.Errorf("the limit is %d although 40 MiB have stayed live", got)
		}
		runtime.KeepAlive(held)
		if got := limitAfter(1); got != 32*mib {
			t.Errorf("the limit is %d after the memory was freed", got)
		}
		if stop(); limitAfter(0) != before {
			t.Error("stop did not restore the previous limit")
		}
	})
}
