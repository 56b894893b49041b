package membership

import (
	"testing"

	"cartwheel/ring"
)

// helloWithRing returns a hello of node 2 with a new copy of the encoded ring.
func helloWithRing(t *testing.T, doc ring.Document) hello {
	t.Helper()
	encoded, err := doc.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return hello{From: nodeInfoOf(2), Document: encoded}
}

func TestDecodeRingDecodesEqualRingsOnce(t *testing.T) {
	f, doc := newBootstrapState(nodeInfoOf(1), nil, nil), ringOfThree(t)
	first, err := f.decodeRing(helloWithRing(t, doc))
	if err != nil {
		t.Fatal(err)
	}
	second, err := f.decodeRing(helloWithRing(t, doc))
	if err != nil {
		t.Fatal(err)
	}
	if &first.Members[0] != &second.Members[0] {
		t.Error("an equal ring was decoded again")
	}
}

// Each hello gets its own ring or an error, whichever hello came before it.
func TestDecodeRingNeverReturnsAnotherRing(t *testing.T) {
	f, older := newBootstrapState(nodeInfoOf(1), nil, nil), ringOfThree(t)
	// The two newer rings have the same version.
	for _, want := range []ring.Document{older, withNewWeight(t, older, 2), withNewWeight(t, older, 3), older} {
		for _, invalid := range []string{"", "{}", "{}"} {
			if _, err := f.decodeRing(hello{Document: []byte(invalid)}); err == nil {
				t.Errorf("the document %q is accepted as a ring", invalid)
			}
		}
		for range 2 {
			if got, err := f.decodeRing(helloWithRing(t, want)); err != nil || got.Hash() != want.Hash() {
				t.Errorf("decoded the ring %v with error %v, want the ring %v", got.Hash(), err, want.Hash())
			}
		}
	}
}
