// Package timeseries keeps a node's recent activity in memory: one row of request statistics every
// two seconds, and a list of events. It lets the web console and `cartwheel top` show the last
// minutes without a monitoring system, which would read /metrics instead.
//
// A [Log] holds a fixed number of rows and events, and drops the oldest. It has no goroutine, so
// its owner must call [Log.Add] at every [Interval]. [Merge] combines the rows of several nodes
// into one series.
package timeseries
