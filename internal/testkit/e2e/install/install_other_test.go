//go:build !linux

package install

import "testing"

func TestInstallService(t *testing.T) {
	t.Skip("the service, the packages and the image run on Linux only")
}
