package storagetest

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math/rand/v2"
	"testing"
)

// putTransaction fills log[at:end] with one entry, which is a whole transaction.
func putTransaction(log []byte, at, end int) {
	b := []byte{bitFinTxn, 0, 1}
	b = binary.AppendUvarint(b, uint64(end-at-11)) // a length of two bytes
	b = append(b, 0, 'k')
	b = append(b, bytes.Repeat([]byte{'v'}, end-at-11)...)
	copy(log[at:], binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli)))
}

// A transaction that ends just before a page boundary also dirties the next page. That must not
// cost a page of the previous transaction, which was synced.
func TestPowerLossKeepsSyncedTransactions(t *testing.T) {
	log := make([]byte, 8*pageBytes)
	synced, end := 2*pageBytes+100, 3*pageBytes-5
	putTransaction(log, logHeaderBytes, synced)
	putTransaction(log, synced, end)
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

// With many unsynced transactions, the first dirty page also holds the end of the synced ones.
func TestPowerLossKeepsTheSyncedPartOfADirtyPage(t *testing.T) {
	log, synced := make([]byte, 32*pageBytes), 2*pageBytes+100
	putTransaction(log, logHeaderBytes, synced)
	for at := synced; at < 23*pageBytes; at += pageBytes {
		putTransaction(log, at, at+pageBytes)
	}
	lastTxn, _ := scanLog(log)
	cutEarlier := false
	for seed := range uint64(20) {
		dirty := []int{22, 24}[seed%2] // the pages 2 to 23, or their whole folios
		got := applyPowerLoss(bytes.Clone(log), dirty, rand.New(rand.NewPCG(seed, seed)))
		if !bytes.Equal(got[:synced], log[:synced]) {
			t.Fatal("a synced transaction was cut")
		}
		cutEarlier = cutEarlier || !bytes.Equal(got[:lastTxn], log[:lastTxn])
	}
	if !cutEarlier {
		t.Error("only the last of the unsynced transactions was ever cut")
	}
}

// The folios grow as they do on ext4: each read-ahead window has folios four times as large as the previous window.
func TestFirstUnsyncedPageWithLargeFolios(t *testing.T) {
	for _, window := range []int{32, 128} {
		folioOf := func(page int) (start, end int) {
			size := min(1<<(2*(page/window)), window)
			return page / size * size, (page/size + 1) * size
		}
		for lastPage := range 6 * window {
			_, end := folioOf(lastPage)
			for syncedPage := range lastPage + 1 {
				start, _ := folioOf(syncedPage)
				if got := firstUnsyncedPage(lastPage, end-start); got <= syncedPage {
					t.Fatalf("with the dirty pages %d to %d, page %d counts as unsynced, but the log was synced up to page %d",
						start, end-1, got, syncedPage)
				}
			}
		}
	}
}
