//go:build !linux

package main

func startWithSlowDisk(func() error) (*slowDisk, error) { return nil, errNoSlowDisk }
