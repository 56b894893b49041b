package humanize

import "testing"

func TestSizes(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{Bytes(0), "0 MiB"},
		{Bytes(gib - 1), "1023 MiB"},
		{Bytes(gib), "1.0 GiB"},
		{Bytes(3 * gib / 2), "1.5 GiB"},
		{MiB(3*mib/2, 1), "1.5 MiB"},
		{MiB(gib-1, 0), "1024 MiB"},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}
