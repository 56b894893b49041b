package storagetest

import (
	"bytes"
	"errors"
	"math"

	"github.com/dgraph-io/badger/v4"
)

// CorruptRecords flips a bit in each record of the closed store in dir whose name contains text, and returns their number.
// The checksums of the tables stay valid, as after a fault of the memory.
func CorruptRecords(dir, text string) (count int, err error) {
	db, err := badger.OpenManaged(BareOptions(dir).WithLogger(nil))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()

	txn := db.NewTransactionAt(math.MaxUint64, true)
	defer txn.Discard()

	items := txn.NewIterator(badger.DefaultIteratorOptions)
	for items.Rewind(); items.Valid() && err == nil; items.Next() {
		if item := items.Item(); bytes.Contains(item.Key(), []byte(text)) {
			err = setFlipped(txn, item)
			count++
		}
	}
	items.Close()

	if err != nil {
		return 0, err
	}
	return count, txn.CommitAt(db.MaxVersion(), nil)
}

func setFlipped(txn *badger.Txn, item *badger.Item) error {
	value, err := item.ValueCopy(nil)
	if err != nil {
		return err
	}

	value[len(value)/2] ^= 1
	return txn.Set(item.KeyCopy(nil), value)
}
