//go:build !linux

package sizebench

import "errors"

func dropCachedPages(int) error { return errors.ErrUnsupported }
