//go:build race

package clustertest

const hasRaceDetector = true
