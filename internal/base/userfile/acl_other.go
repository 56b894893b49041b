//go:build !linux

package userfile

import "os"

// ACLs are copied only on Linux.

func readACL(string) ([]byte, error) { return nil, nil }

func writeACL(*os.File, []byte) error { return nil }
