// Package scale measures how the costs of a cluster grow with its number of nodes. It runs complete nodes with their
// default intervals in one process, on an in-memory network and with virtual time. The results are in
// docs/measure/results.md.
//
//	CARTWHEEL_SCALE_NODES=10,50 go test ./internal/testkit/scale -run TestMeasure -v -timeout 1h
//
// CARTWHEEL_SCALE_PARTITIONS sets the number of partitions, and CARTWHEEL_SCALE_STEPS selects some of the steps, such as
// "idle,join". The published figures use GOMAXPROCS=1, GOMEMLIMIT=8GiB and TMPDIR=/dev/shm, and the step "wait" for the bootstrap.
//
//	meter.go     counts the messages on the network
//	cluster.go   starts the nodes, and sends them HTTP requests
//	steps.go     the measurements
//	result.go    the cost of one measurement
package scale
