// Package datadir owns a node's data directory: which process may use it, which format it has, which
// node it belongs to, and the small documents that are kept in it.
//
// A directory has the file cartwheel.json with its format version and the node's UUID, a file LOCK
// that the owning process keeps locked, and one file per document. Other packages keep their files in
// sub-directories, such as the object store's objects/.
//
// # Promises
//
//   - Open refuses a directory that another process uses, that a newer Cartwheel wrote, that is not
//     writable, or that has files but no identity: with a new UUID there, an old member's data would
//     look like a new member's. Each refusal is a sentence that names the directory.
//   - Save is atomic and durable: after a power cut the document is as it was before or after.
//   - Load returns what was saved, or that it is damaged, where the file system keeps the checksum.
//   - Append, for logs, is durable but not atomic.
//   - On a full disk, Open, Save and Append take the space that they need from the ballast file
//     (FillBallast).
//
// A program that ignores the lock is not kept out, and some network file systems have no locks.
//
// A Dir is safe for concurrent use. Of concurrent saves of one name, one stays.
//
//	dir, err := datadir.Open("/var/lib/cartwheel")
//	if err != nil { return err }
//	defer dir.Close()
//	err = dir.Save("ring.json", document)
package datadir
