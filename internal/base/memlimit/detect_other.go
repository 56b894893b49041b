//go:build !darwin

package memlimit

import "os"

// Detect returns the memory around this process.
func Detect() Machine { return ReadLinux(os.DirFS("/")) }
