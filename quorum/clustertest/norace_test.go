//go:build !race

package clustertest

const hasRaceDetector = false
