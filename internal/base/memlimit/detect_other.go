//go:build !darwin

package memlimit

import "os"

// Detect returns the memory that is available to this process.
func Detect() Machine { return ReadLinux(os.DirFS("/")) }
