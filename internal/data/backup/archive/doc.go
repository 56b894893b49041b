// Package archive reads and writes backup files, with a [Reader] and a [Writer]. The HTTP requests
// and responses of backup and restore use the same format, so objects are compressed only once and
// are checksummed end to end.
//
// # Format 1
//
// All later releases can read this format. Numbers with a size in brackets are big-endian, and all
// other numbers are unsigned varints.
//
//	archive = "cartwheel backup 1\n" frame('H') frame('B')* frame('E')
//	frame   = kind[1] length[4] payload checksum[4]
//
//	'H'  the [Header] as JSON; readers ignore unknown fields
//	'B'  reap-epoch count zstd(entry*)         a [Block] of 1 to 1,024 entries
//	'E'  empty, or {"may_miss_writes":true}, which readers before 0.11.0 ignore; nothing may follow
//
//	entry = length name length object          ring.Key.Name and vclock.Object.Append
//
// A checksum is the CRC-32C of the kind, length and payload of its frame and of all earlier frames,
// so it also detects missing and reordered frames. Blocks and entries may be in any order. A block
// whose uncompressed size exceeds [OrdinaryBytes] must declare that size in its zstd frame header.
//
// A backup is either a single archive or a directory. A directory contains one archive for each
// partition, numbered from 00000.cwb, and manifest.cwb. The manifest has no blocks. Its header
// contains the bucket properties and the final checksum of each file. The manifest is written last.
// Until then, unfinished.cwb identifies the backup that is in progress.
//
// # Partial backups
//
// A partial backup has a [Gap] for each partition that could not be read completely. It is marked
// in one of two ways. A reader that knows only format 1 rejects both, so it cannot mistake a partial
// backup for a complete one.
//
//   - A manifest or a page has the gaps in its header, and starts with "cartwheel backup 2\n".
//     Format 2 is otherwise identical to format 1.
//   - A stream or a partition's file is started before its gaps are known. It has a frame 'G', with
//     the gaps as a JSON array, directly before the frame 'E'.
//
// An archive without gaps is always in format 1.
//
// To write objects to a file:
//
//	w, err := archive.NewWriter(file, archive.Header{Cluster: uuid, Time: now})
//	err = w.Add(name, object)
//	err = w.Close()
package archive
