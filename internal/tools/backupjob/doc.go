// Package backupjob is the client side of "cartwheel backup" and "cartwheel restore". It moves
// compressed blocks of objects between a node's /backup and /restore routes and local files. It
// never decompresses a block, so it needs memory for only a few blocks. Package backup is the
// node's side, and package archive defines the file format.
//
// A [Job] performs one backup ([Job.Backup]) or one restore ([Job.Restore]). [Job.Progress] may be
// called concurrently.
//
// A backup is either a single archive or a directory. A directory has one file per partition, and a
// manifest with their checksums that is written last. Until then, it contains a marker file that
// lets an interrupted backup resume.
//
// Neither job trusts earlier work. A resumed backup keeps a file only if the cluster confirms its
// digest, and a repeated restore sends every object again for the nodes to compare.
package backupjob
