package cli

import (
	"debug/elf"
	"runtime"
	"testing"
)

// The binary must need neither a dynamic loader nor a shared library.
func TestBinaryIsStaticallyLinked(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("binaries of other systems than Linux always load the system's library")
	}
	f, err := elf.Open(lab.Binary)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP || p.Type == elf.PT_DYNAMIC {
			t.Errorf("the binary has a program header of type %v", p.Type)
		}
	}
	if libs, err := f.ImportedLibraries(); err != nil || len(libs) > 0 {
		t.Errorf("the binary needs %v, %v", libs, err)
	}
}
