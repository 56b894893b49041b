package node

import "cartwheel/storage"

// hasRealDisk reports whether the store measures the free space of a real disk. A simulated disk
// gets no ballast file.
func (n *Node) hasRealDisk() bool { return n.cfg.Storage.FreeBytes == nil }

// refillBallast creates or refills the ballast file, if that leaves the store well above its
// free-space reserve. The ballast file reserves space that the store can release in order to open
// on a full disk.
func (n *Node) refillBallast(s storage.Stats) {
	size := n.cfg.Storage.BallastBytes()
	if !n.hasRealDisk() || s.Fenced || s.FreeBytes < s.FloorBytes+2*size {
		return
	}
	if err := n.dir.FillBallast(size); err != nil {
		n.log.Warn("could not reserve disk space in the ballast file; if another program fills the disk, the node may be unable to start", "err", err)
	}
}
