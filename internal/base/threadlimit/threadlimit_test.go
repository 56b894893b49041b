package threadlimit

import (
	"fmt"
	"math"
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestReadTightest(t *testing.T) {
	const unlimited = math.MaxUint64
	const mounts = "46 36 0:42 / /v2 rw - cgroup2 cgroup2 rw\n" +
		"40 36 0:36 /docker /memory rw - cgroup cgroup rw,memory\n" +
		"41 36 0:37 /docker /v1 rw - cgroup cgroup rw,pids\n"
	type files = map[string]string
	status := func(user, threads int) string {
		return fmt.Sprintf("Name:\tx\nUid:\t%d\t0\t0\t0\nThreads:\t%d\n", user, threads)
	}

	for _, test := range []struct {
		name, cgroups string
		userLimit     uint64
		files         files
		want          Limit
	}{
		{"no limit", "0::/a", unlimited, files{"v2/a/pids.max": "max\n"}, Limit{}},
		{"v2 in a container", "0::/", unlimited, files{"v2/pids.max": "100\n", "v2/pids.current": "5\n"}, Limit{"/v2/pids.max", 100, 0}},
		{"v1 in a container", "4:memory:/x\n3:pids:/docker\n0::/", unlimited, files{"v1/pids.max": "100\n"}, Limit{"/v1/pids.max", 100, 0}},
		{"a crowded parent", "0::/a/b", 1000,
			files{"v2/a/b/pids.max": "100\n", "v2/a/pids.max": "500\n", "v2/a/pids.current": "455\n"}, Limit{"/v2/a/pids.max", 500, 450}},
		{"other processes of the user", "0::/", 128,
			files{"v2/pids.max": "100\n", "proc/8/status": status(1000, 40), "proc/9/status": status(0, 7)}, Limit{"RLIMIT_NPROC", 128, 40}},
	} {
		test.files["proc/self/cgroup"] = test.cgroups
		test.files["proc/self/mountinfo"] = mounts
		test.files["proc/self/status"] = status(1000, 5)
		test.files["proc/7/status"] = status(1000, 5)
		root := fstest.MapFS{}
		for name, text := range test.files {
			root[name] = &fstest.MapFile{Data: []byte(text)}
		}

		got, isLimited := readTightest(root, test.userLimit)
		if got != test.want || isLimited != (test.want != Limit{}) {
			t.Errorf("%s: got %+v and %v, want %+v", test.name, got, isLimited, test.want)
		}
	}
}

func TestUserLimitSparesOnlyTheRootOfTheHost(t *testing.T) {
	const ofHost, ofContainer = "         0          0 4294967295\n", "0 1000 1\n1 100000 65536\n"
	for _, test := range []struct {
		user, idMap string
		isLimited   bool
	}{{"0", ofHost, false}, {"0", ofContainer, true}, {"0", "", true}, {"1000", ofHost, true}} {
		root := fstest.MapFS{
			"proc/self/status":  {Data: []byte("Name:\tx\nUid:\t" + test.user + "\nThreads:\t5\n")},
			"proc/self/uid_map": {Data: []byte(test.idMap)},
		}
		if _, isLimited := readTightest(root, 60); isLimited != test.isLimited {
			t.Errorf("%+v: got %v", test, isLimited)
		}
	}
}

func TestUserLimitAppliesWithoutProc(t *testing.T) {
	if got, _ := readTightest(fstest.MapFS{}, 128); got.Available() != 128 {
		t.Errorf("got %+v", got)
	}
}

func TestBudgetFitsEveryLimit(t *testing.T) {
	for _, cores := range []int{1, 2, 5, 16, 32, 192} {
		full := Divide(0, cores)
		for available := -1; available < 2000; available++ {
			b := Divide(ForDisk(available, cores), cores)

			total := cores + fixedThreads + b.Reads + b.Opens + b.Others
			fits := total <= max(available, Minimum(cores))
			isUsable := b.Reads >= 4 && b.Opens > 0 && b.Others > 0 // Repairs get a quarter of the reads.
			isFull := b.Reads == full.Reads && b.Opens == full.Opens && b.Others >= wantedOthers
			if !fits || !isUsable || isFull != (available >= Recommended(cores)) {
				t.Fatalf("%d cores and %d threads give %+v", cores, available, b)
			}
		}
	}
}

func TestSizingGuideHasTheNeeds(t *testing.T) {
	guide, err := os.ReadFile("../../../docs/operate/sizing.md")
	if err != nil {
		t.Fatal(err)
	}

	for _, cores := range []int{2, 4, 16, 32} {
		row := fmt.Sprintf("| %d | %d | %d |", cores, Minimum(cores), Recommended(cores))
		if !strings.Contains(string(guide), row) {
			t.Errorf("the guide lacks the row %s", row)
		}
	}
}
