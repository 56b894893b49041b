// Package status observes a node and its cluster for operators.
package status
