package membership

import (
	"fmt"
	"testing"
	"time"
)

func TestKeysConvergeAndAreBounded(t *testing.T) {
	a, b := &Keys{pairs: keyPairs{}}, &Keys{pairs: keyPairs{}}
	later := time.Now().Add(time.Hour).Unix()
	x, y := keyPairs{"k1 a": 5, "k2 b": later}, keyPairs{"k1 a": 7}
	a.add(x)
	b.add(y)
	apart := a.Digest() != b.Digest()
	a.add(y)
	b.add(x)
	if !apart || a.Digest() != b.Digest() || a.Merge([]byte(`{"k": "x"}`)) == nil {
		t.Errorf("%v and %v", a.pairs, b.pairs)
	}
	expired := keyPairs{}
	for i := range maxKeys {
		expired[fmt.Sprint(i, " c")] = 1
	}
	a.add(expired)
	full := len(a.pairs)
	if a.add(keyPairs{"k3 d": later}); full != maxKeys || len(a.pairs) != 2 {
		t.Errorf("%d pairs, then %d", full, len(a.pairs))
	}
}
