//go:build !linux

package main

// allowedCores returns no cores, because only Linux can bind a process to them.
func allowedCores() ([]int, error) { return nil, nil }

func moveToCores([]int) error { return nil }
