// Package timeseries keeps what a node did in the last minutes: a row of figures every two seconds, and events.
// It is for people who ask what has just happened and have no other tool at hand; monitoring reads /metrics.
//
// A [Log] holds a fixed number of rows and events and drops the oldest. It is safe for concurrent use and has no
// goroutine: its owner calls Add. [Merge] makes one series of the rows of many nodes.
package timeseries
