package node

import "cartwheel/storage"

// hasRealDisk reports whether the store measures a real disk. A simulated one gets no ballast file.
func (n *Node) hasRealDisk() bool { return n.cfg.Storage.FreeBytes == nil }

// keepBallast creates or refills the ballast file, if that leaves the store well above its free-space reserve.
func (n *Node) keepBallast(s storage.Stats) {
	size := n.cfg.Storage.BallastBytes()
	if !n.hasRealDisk() || s.Fenced || s.FreeBytes < s.FloorBytes+2*size {
		return
	}
	if err := n.dir.FillBallast(size); err != nil {
		n.log.Warn("could not reserve disk space in the ballast file; if another program fills the disk, the node may be unable to start", "err", err)
	}
}
