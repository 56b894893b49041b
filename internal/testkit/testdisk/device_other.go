//go:build !linux

package testdisk

import "fmt"

var errNotLinux = fmt.Errorf("%w: loop devices need Linux", errUnavailable)

// Init must be the first call in TestMain. It has an effect only on Linux.
func Init() {}

// device is never created on this system, because [New] skips the test.
type device struct{}

func openDevice(string, Config) (*device, error)        { return nil, errNotLinux }
func (*device) send(command) (Counts, error)            { return Counts{}, errNotLinux }
func (*device) mount() error                            { return errNotLinux }
func (*device) unmount() error                          { return errNotLinux }
func (*device) setFrozen(bool) error                    { return errNotLinux }
func (*device) close() error                            { return errNotLinux }
func findSectors(string, int64, int64) ([]int64, error) { return nil, errNotLinux }
func evict(string, []int) error                         { return errNotLinux }
