package throttle

const (
	// ObjectBytes is the size of the throttle's unit. Every count and rate of "objects" in this
	// package is in this unit, which is also the minimum cost of a transferred object.
	ObjectBytes = 4 << 10

	// A local scan is cheaper than a transfer. It costs one unit for this many records or bytes.
	scannedRecordsPerObject = 16
	scannedBytesPerObject   = 16 << 10
	// Reclaiming space is not urgent and runs in addition to the other work, so it gets a quarter of
	// the rate of transfers.
	compactedBytesPerObject = ObjectBytes / 4
)

// Cost returns what to pass to [Throttle.Wait], [Throttle.Move] or [Throttle.ChargeReceived] for
// sending or storing objects with the given total size.
func Cost(objects, bytes int) int { return max(objects, divideUp(bytes, ObjectBytes)) }

// ScanCost returns what to pass to [Throttle.Wait] for reading local records with the given total
// size. Values that the scan did not load do not count.
func ScanCost(records, bytes int) int {
	return max(divideUp(records, scannedRecordsPerObject), divideUp(bytes, scannedBytesPerObject))
}

func divideUp(n, by int) int { return (n + by - 1) / by }
