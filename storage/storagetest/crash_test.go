package storagetest

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math/rand/v2"
	"testing"
)

// A transaction that ends just before a page boundary also dirties the next page. That must not
// cost a page of the previous transaction, which was synced.
func TestPowerLossKeepsSyncedTransactions(t *testing.T) {
	log := make([]byte, 8*pageBytes)
	add := func(at, end int) { // one entry, which is a whole transaction
		b := []byte{bitFinTxn, 0, 1}
		b = binary.AppendUvarint(b, uint64(end-at-11)) // a length of two bytes
		b = append(b, 0, 'k')
		b = append(b, bytes.Repeat([]byte{'v'}, end-at-11)...)
		copy(log[at:], binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli)))
	}
	synced, end := 2*pageBytes+100, 3*pageBytes-5
	add(logHeaderBytes, synced)
	add(synced, end)
	if last, whole := scanLog(log); last != synced || whole != end {
		t.Fatalf("the log has %d and %d, want %d and %d", last, whole, synced, end)
	}
	for seed := range uint64(20) {
		dirty := []int{2, 4}[seed%2] // the transaction's pages, or their whole folio
		got := applyPowerLoss(bytes.Clone(log), dirty, rand.New(rand.NewPCG(seed, seed)))
		if !bytes.Equal(got[:synced], log[:synced]) {
			t.Fatal("a synced transaction was cut")
		}
	}
}
