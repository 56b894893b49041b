package node

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"time"

	"cartwheel/internal/base/worker"
	"cartwheel/internal/data/ageing"
	"cartwheel/internal/monitor/health"
	"cartwheel/ring"
	"cartwheel/storage"
)

const (
	// agedKeysFile holds the names of the keys that are approaching a limit. Without the file, the node notices each key at
	// its next write, so its errors are merely logged.
	agedKeysFile         = "aged-keys"
	agedKeysSaveInterval = 10 * time.Second
)

// agedKeys is the tracker of the keys that are approaching a limit, with the state of its file.
type agedKeys struct {
	tracker *ageing.Tracker
	saved   []byte // the content of agedKeysFile; owned by runAgedKeys while the workers run
}

// openAgedKeys creates and loads the tracker, and returns its observer for the store.
func (n *Node) openAgedKeys() storage.Observer {
	n.aged.tracker = ageing.NewTracker(n.maxDataTypeBytes())

	data, err := n.dir.Load(agedKeysFile)
	if errors.Is(err, fs.ErrNotExist) {
		data, err = n.aged.tracker.Save() // An empty list needs no file.
	} else if err == nil {
		err = n.aged.tracker.Load(data)
	}
	if err != nil {
		n.log.Warn("could not load the names of aged keys; the node reports each key again after its next write", "err", err)
	}
	n.aged.saved = data

	return storage.Observer{Committed: n.aged.tracker.Committed, AcceptsStubs: true}
}

// runAgedKeys checks the loaded keys, and then keeps agedKeysFile current until ctx is canceled.
func (n *Node) runAgedKeys(ctx context.Context) error {
	isChecked := n.checkAgedKeys()
	return worker.Every(agedKeysSaveInterval, func(context.Context) {
		if !isChecked {
			isChecked = n.checkAgedKeys()
		}
		n.saveAgedKeys()
	})(ctx)
}

// checkAgedKeys reads the loaded keys. It returns false if the disk has failed a read, which the store logs.
func (n *Node) checkAgedKeys() bool {
	err := n.aged.tracker.CheckLoaded(n.store.Get)
	if errors.Is(err, storage.ErrUnreadable) {
		return false
	}

	if err != nil {
		n.log.Warn("could not read some aged keys; the node reports each key again after its next write", "err", err)
	}
	return true
}

// saveAgedKeys writes agedKeysFile if the keys have changed.
func (n *Node) saveAgedKeys() {
	data, err := n.aged.tracker.Save()
	if err == nil && !bytes.Equal(data, n.aged.saved) {
		err = n.dir.Save(agedKeysFile, data)
	}
	if err != nil {
		n.log.Warn("could not save the names of aged keys; after a restart, the node reports each key only after its next write", "err", err)
		return
	}
	n.aged.saved = data
}

// describeAgedKeys returns the keys for the health report. The result is never nil.
func (n *Node) describeAgedKeys() []health.AgedKey {
	keys := []health.AgedKey{}
	for name, symptom := range n.aged.tracker.Symptoms(n.clocks.Now()) {
		k, err := ring.ParseName(name)
		if err != nil {
			continue // No client can have written this record.
		}

		kind := health.KindLongContext
		if symptom == ageing.LargeDataType {
			kind = health.KindLargeDataType
		}
		keys = append(keys, health.NewAgedKey(kind, k.Type, k.Bucket, k.Key))
	}
	return keys
}
