// Package largevalues tests values of up to 8 MB with real processes.
package largevalues
