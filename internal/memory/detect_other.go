//go:build !darwin

package memory

import "os"

// Detect returns the memory around this process.
func Detect() Machine { return ReadLinux(os.DirFS("/")) }
