// Package sizebench measures how costs grow with the amount of data and with the number of nodes. Its benchmarks start
// real processes on Linux, ignore b.N, and print each result as soon as it is known. Their default sizes only show that
// they work. docs/measure/results.md has the results. The comparison with etcd uses the exported functions.
//
// Run a benchmark as root, with the GOFLAGS that .ci/goflags prints, and with TMPDIR on the disk to measure:
//
//	CARTWHEEL_BENCH_KEYS=300000 CARTWHEEL_BENCH_MILLIS=3000 go test -v -bench RepairReads -benchtime 1x -timeout 0
//
// Each setting is a variable that starts with CARTWHEEL_BENCH_. KEYS and CLIENTS count per node, MILLIS is the length of
// a trial, ROUNDS is the number of trials, and CPU_PERCENT is a node's share of a core. BINARY and BASELINE are absolute
// paths of binaries to measure, and PROFILES is a directory for CPU profiles.
//
// UPLOADS is the number of values of 8 MB in the burst of BenchmarkUploads:
//
//	CARTWHEEL_BENCH_UPLOADS=48 CARTWHEEL_BENCH_MILLIS=2000 CARTWHEEL_BENCH_ROUNDS=2 go test -v -bench Uploads -benchtime 1x
//
// The benchmarks of lists need these sizes. All but the first also need a BASELINE:
//
//	export CARTWHEEL_BENCH_MILLIS=2000 CARTWHEEL_BENCH_ROUNDS=5
//	CARTWHEEL_BENCH_KEYS=10000 go test -v -bench ListAfterReaping -benchtime 1x
//	CARTWHEEL_BENCH_KEYS=20000 go test -v -bench ListPages -benchtime 1x
//	CARTWHEEL_BENCH_KEYS=100000 go test -v -bench ShortList -benchtime 1x
//
// BenchmarkCloudDisk runs the BINARY, and the BASELINE if it is set, on imitated network volumes. It
// needs fio. DATA is a directory that keeps the loaded stores for later runs. With the disks'
// images in /dev/shm, a stall of the machine's own disk cannot stop all three nodes at once.
// Select rows and a binary as in CloudDisk/reads/binary:
//
//	export CARTWHEEL_BENCH_KEYS=131072 CARTWHEEL_BENCH_DATA=/var/tmp/stores
//	CARTWHEEL_BENCH_MILLIS=5000 go test -v -bench 'CloudDisk/(reads|reboot|list|export|costs|jobs)' -benchtime 1x -timeout 0
//	TMPDIR=/dev/shm CARTWHEEL_BENCH_MILLIS=180000 go test -v -bench CloudDisk/service -benchtime 1x -timeout 0
//	CARTWHEEL_BENCH_MILLIS=1000 CARTWHEEL_BENCH_ROUNDS=6 go test -v -bench FastDisk -benchtime 1x
//
// BenchmarkReplacement, BenchmarkRestart and BenchmarkJoin run the BINARY on three nodes with values
// of VALUE_BYTES. DISK is "standard" for imitated network volumes, which is the default, or "local"
// for TMPDIR itself. DATA keeps the nodes' data directories. The copies of those directories belong
// to one cluster, so two runs must not use them at the same time. The clients warm up for MILLIS.
// After LIMIT_SECONDS, a benchmark stops waiting for a healthy cluster, and reports its progress:
//
//	export CARTWHEEL_BENCH_KEYS=1000000 CARTWHEEL_BENCH_MILLIS=10000 CARTWHEEL_BENCH_DATA=/var/tmp/stores
//	TMPDIR=/dev/shm CARTWHEEL_BENCH_LIMIT_SECONDS=300 go test -v -bench Replacement/light -benchtime 1x -timeout 0
//	CARTWHEEL_BENCH_DISK=local CARTWHEEL_BENCH_VALUE_BYTES=100 go test -v -bench 'Restart|Join' -benchtime 1x -timeout 0
//
// BenchmarkLeave has the same settings. It waits until the disks have been quiet for MILLIS, which must
// exceed the 20 seconds that a node may wait before it reclaims space. The saved stores have the tables of
// the binary that loaded them, so give each BINARY its own DATA:
//
//	CARTWHEEL_BENCH_DISK=local CARTWHEEL_BENCH_VALUE_BYTES=100 CARTWHEEL_BENCH_MILLIS=30000 go test -v -bench Leave -benchtime 1x -timeout 0
//
// BenchmarkBulkJobs runs load, load --replace and backup on three nodes in TMPDIR. It then runs
// restore --fast into a new cluster, and export and drop after a restart each, which empties the
// record caches. It checks the result of each job. The bucket has KEYS keys with values of
// VALUE_BYTES. For each job, the benchmark prints the CPU time per key of all servers and of the
// command, the bytes per key that the servers write to disk, the keys per second, and the command's
// peak memory without mapped files. The servers' figures include the flushes and compactions after
// the job, until the disk has been quiet for MILLIS. The BINARY and the BASELINE, if it is set, each
// provide their own nodes and commands, and take turns. The summary has the medians of all ROUNDS,
// and the BINARY's figures divided by the BASELINE's:
//
//	export CARTWHEEL_BENCH_KEYS=100000 CARTWHEEL_BENCH_VALUE_BYTES=1024 CARTWHEEL_BENCH_MILLIS=1000
//	CARTWHEEL_BENCH_ROUNDS=3 go test -v -bench BulkJobs -benchtime 1x -timeout 0
package sizebench
