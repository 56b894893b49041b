package bulk

import "testing"

func TestDerivedIDIsNeverTimed(t *testing.T) {
	for want, sum := range map[string][32]byte{
		"0002000000008ca79f00000000000000": {1, 2, 6: 0x8c, 0xa7, 0x9f},
		"ff02000000008ca79e00000000000000": {1, 2, 6: 0x8c, 0xa7, 0x9e},
	} {
		if got := requestIDOf(sum); got != want {
			t.Errorf("the hash %x gives the id %s, want %s", sum, got, want)
		}
	}
}
