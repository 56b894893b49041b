package humanize

import "testing"

func TestSizes(t *testing.T) {
	for size, want := range map[int64]string{-1: "0 B", 400 << 10: "400 KiB", 1023 << 20: "1023 MiB", 1 << 30: "1.0 GiB", 3 << 39: "1.5 TiB"} {
		if got := Bytes(size); got != want {
			t.Errorf("%d bytes are %q, want %q", size, got, want)
		}
	}
}
